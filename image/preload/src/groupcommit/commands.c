// What chunkservers were told to do to a chunk before a client may write to it: make it, copy it, cut it, raise its version.
//
// The changelog has that as done before any of them has heard of it. If mfsmaster ends in between, the file has a chunk that
// nobody has, or nobody in that version. So the commands are noted with the line, and the next mfsmaster's welcome to a
// chunkserver, upon which it lists its chunks, waits until it has got them again. One that was carried out before is refused:
// the chunk is there, or has another version than it is said to have. Where only the connection ends, the same mfsmaster has
// the version raised, and nothing else.
//
// A command is forgotten before anybody may write to its chunk. Later it could make an old copy look like a good one.
#include "groupcommit.h"

#include <inttypes.h>
#include <string.h>
#include <time.h>

// Seconds for which a command waits for a chunkserver that is away.
enum { KEPT_FOR = 24 * 60 * 60 };
// Microseconds for which a welcome waits. While any chunkserver is registering, chunks that lack a copy can't be written to.
enum { PATIENCE = 5 * 1000 * 1000 };
// How often a chunkserver that has read its disks gets a command before that is given up. For up to a second after it says that
// it has, it makes no chunk (hdd_check_folders in hddspacemgr.c).
enum { TRIES = 2 };
enum { STATUS_OK = 0, ERROR_WRONGVERSION = 19, ERROR_CHUNKEXIST = 20 };

static struct command {
	uint32_t since; // seconds since 1970
	uint16_t chunkserver;
	bool left; // over from an earlier mfsmaster, or an earlier connection
	uint8_t tries; // how often its chunkserver was made to register again for it
	uint8_t packet[HEADER + 28]; // chunk:64 and more; MATOCS_DUPTRUNC is the longest
} commands[COMMANDS];
static int count;

_Static_assert(sizeof(struct command) == COMMAND_SIZE, "what is noted");

static bool is_command(uint32_t type)
{
	return type == MATOCS_CREATE || type == MATOCS_DUPLICATE || type == MATOCS_SET_VERSION || type == MATOCS_TRUNCATE || type == MATOCS_DUPTRUNC;
}

static uint64_t chunk_of(const uint8_t *packet)
{
	return get(packet + HEADER, 8);
}

// reduce a command that mfsmaster gives up on to what is still wanted, and report whether that is anything. The version that it has
// raised stays. But a new chunk is nobody's then, and a file that wasn't truncated must not be cut.
static bool reduce(struct command *command)
{
	uint8_t *packet = command->packet;

	// chunk:64 length:32 new_version:32 old_version:32, and the same without a length.
	if (type_of(packet) == MATOCS_TRUNCATE) {
		put(packet, 4, MATOCS_SET_VERSION);
		put(packet + 4, 4, 16);
		memmove(packet + HEADER + 8, packet + HEADER + 12, 8);
	}
	return type_of(packet) == MATOCS_SET_VERSION;
}

// commands_done: mfsmaster waits no more for those that it has sent itself.
void commands_done(uint64_t chunk)
{
	for (int i = count - 1; i >= 0; i--)
		if (chunk_of(commands[i].packet) == chunk && !commands[i].left && !reduce(&commands[i]))
			commands[i] = commands[--count];
}

// commands_left: the chunkserver is gone, and hasn't answered them.
void commands_left(const struct connection *c)
{
	for (int i = 0; i < count; i++)
		if (commands[i].chunkserver == c->chunkserver && !commands[i].left)
			commands[i].left = reduce(&commands[i]);
}

// commands_superseded: the chunk goes on from the copies that mfsmaster knows of.
void commands_superseded(uint64_t chunk)
{
	for (int i = count - 1; i >= 0; i--)
		if (chunk == ANY_CHUNK || chunk_of(commands[i].packet) == chunk) {
			commands[i] = commands[--count];
			notes_changed = true;
		}
}

static bool is_repeated(const struct command *command, const struct connection *to)
{
	return command->left && command->chunkserver == to->chunkserver;
}

static void repeat(struct connection *c)
{
	for (int i = 0; i < count; i++)
		if (is_repeated(&commands[i], c)) {
			connection_queue(c, commands[i].packet);
			c->awaited[c->awaiting++] = chunk_of(commands[i].packet);
		}
}

// commands_see_sent reports whether the packet is to be sent now.
bool commands_see_sent(struct connection *c, const uint8_t *packet)
{
	size_t size = HEADER + size_of(packet);

	// The welcome: 0:8 version:32 timeout:16 id:16 and more.
	if (type_of(packet) == MATOCS_MASTER_ACK && size >= HEADER + 9 && packet[HEADER] == 0 && !c->chunkserver) {
		c->chunkserver = get(packet + HEADER + 7, 2);
		space_see_chunkservers(c->chunkserver != 0);
		verdicts_put_off();
		repeat(c);
		if (c->awaiting)
			append(&c->welcome, packet, size);
		c->welcome_by = microseconds() + PATIENCE;
		return !c->awaiting;
	}
	if (c->chunkserver && is_command(type_of(packet)) && size <= sizeof commands->packet && count < COMMANDS && lock_is_prepared(chunk_of(packet))) {
		commands[count] = (struct command){.since = time(NULL), .chunkserver = c->chunkserver};
		memcpy(commands[count++].packet, packet, size);
		notes_changed = true;
	}
	return true;
}

// heard: mfsmaster knows what has become of a command that it has sent itself.
static void heard(const struct connection *c, uint64_t chunk)
{
	for (int i = count - 1; i >= 0; i--)
		if (!commands[i].left && commands[i].chunkserver == c->chunkserver && chunk_of(commands[i].packet) == chunk)
			commands[i] = commands[--count];
}

// answered reports whether that is the answer to a command that was repeated. One that has failed is kept: the chunkserver
// may still be reading its disks.
static bool answered(struct connection *c, uint64_t chunk, uint8_t status)
{
	int i = 0;

	while (i < c->awaiting && c->awaited[i] != chunk)
		i++;
	if (i == c->awaiting)
		return false;
	c->awaited[i] = c->awaited[--c->awaiting];
	// It may have listed the chunk as it was before.
	c->late |= !c->welcome.size && status == STATUS_OK;
	fprintf(stderr, "chunk %016" PRIX64 ": a command was repeated to chunkserver %u: status %u\n", chunk, c->chunkserver, status);
	for (i = count - 1; i >= 0; i--) {
		if (!is_repeated(&commands[i], c) || chunk_of(commands[i].packet) != chunk)
			continue;
		if (status == STATUS_OK || status == ERROR_WRONGVERSION || status == ERROR_CHUNKEXIST || commands[i].tries >= TRIES)
			commands[i] = commands[--count];
	}
	return true;
}

// lacks_something reports whether a command that is repeated has yet to show in the chunkserver's list of its chunks.
static bool lacks_something(const struct connection *c)
{
	for (int i = 0; i < count; i++)
		if (is_repeated(&commands[i], c))
			return true;
	return c->late;
}

// register_again where a chunkserver's list lacks what a command is to make. One at a time: clients are at work by now, and what they
// write has no more copies than there are chunkservers.
static void register_again(const struct connection *c)
{
	static int64_t next;

	if (c->awaiting || microseconds() < next)
		return;
	next = microseconds() + 2 * PATIENCE;
	for (int i = 0; i < count; i++)
		commands[i].tries += is_repeated(&commands[i], c);
	connection_break(c);
}

static void reported(const struct connection *c, bool reading_disks)
{
	if (!reading_disks && !lacks_something(c))
		return;
	verdicts_put_off();
	if (!reading_disks)
		register_again(c);
}

// commands_see_answer reports whether the packet is for mfsmaster. A chunkserver sends one each second at least.
bool commands_see_answer(struct connection *c, const uint8_t *packet)
{
	// chunk:64 status:8
	bool answer = is_command(type_of(packet) - 1) && size_of(packet) == 9;
	bool ours = answer && answered(c, chunk_of(packet), packet[HEADER + 8]);

	if (answer && !ours)
		heard(c, chunk_of(packet));
	if (c->welcome.size && (!c->awaiting || microseconds() > c->welcome_by)) {
		connection_queue(c, c->welcome.data);
		c->welcome.size = 0;
	}
	// load:32 state:8 reading_disks:8
	if (type_of(packet) == CSTOMA_CURRENT_LOAD && size_of(packet) >= 6)
		reported(c, packet[HEADER + 5]);
	return !ours;
}

size_t commands_save(uint8_t *to)
{
	for (int i = count - 1; i >= 0; i--)
		if (time(NULL) - commands[i].since > KEPT_FOR)
			commands[i] = commands[--count];
	memcpy(to, commands, count * COMMAND_SIZE);
	return count * COMMAND_SIZE;
}

void commands_load(const uint8_t *from, size_t size)
{
	for (count = 0; count < COMMANDS && (size_t)count < size / COMMAND_SIZE; count++) {
		memcpy(&commands[count], from + count * COMMAND_SIZE, COMMAND_SIZE);
		commands[count].left = true;
		commands[count].tries = 0;
	}
}
