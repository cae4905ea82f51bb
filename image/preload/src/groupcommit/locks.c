// Chunks that are locked for a write, and for whom.
//
// mfsmaster doesn't know for whom. A client that never got its answer asks again, and waits for its own lock to run
// out. Here such a lock is ended as its holder would end it, just before the request that would wait:
//
//   - if nobody was told of it when the last mfsmaster ended, or its holder's session is gone;
//   - if its holder asks for it again on a later connection. A client has one writer to a chunk at a time, which asks
//     anew only once its end of the last write is answered (write_worker in MooseFS's writedata.c).
//
// Any other lock may have a writer at work, and stays. So does one that isn't known here.
#include "groupcommit.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// Seconds for which a lock is surely still the same: LOCKTIMEOUT in MooseFS's chunks.c is 120.
enum { KNOWN_FOR = 115 };
enum { REGISTER_RECONNECT = 3, CHUNKOPFLAG_CONTINUEOP = 2, REGISTER_BLOB = 64 };

// PREPARED is a lock of which this mfsmaster is yet to tell a client.
#define PREPARED UINT64_MAX

static struct lock {
	// These are noted.
	uint64_t chunk;
	uint32_t inode, index;
	uint32_t since; // seconds since 1970
	uint32_t session; // that was told, or 0
	uint64_t length; // of the file then

	// Serials of connections.
	uint64_t told_on; // 0 for one of an earlier mfsmaster
	uint64_t wanted_on; // where a request for its file came last, or 0
	uint64_t released_on; // where the request to end it is on its way, or 0
} locks[LOCKS];
static int count;

_Static_assert(offsetof(struct lock, told_on) == LOCK_SIZE, "what is noted");

static struct lock *find(uint64_t chunk)
{
	for (int i = 0; i < count; i++)
		if (locks[i].chunk == chunk)
			return &locks[i];
	return NULL;
}

static void forget(uint64_t chunk)
{
	struct lock *lock = find(chunk);

	commands_done(chunk);
	if (lock)
		*lock = locks[--count];
}

static void expire(time_t now)
{
	for (int i = count - 1; i >= 0; i--)
		if (now - locks[i].since >= KNOWN_FOR) {
			forget(locks[i].chunk);
			notes_changed = true;
		}
}

// make_room at the cost of the oldest lock that this mfsmaster has told a client of: it has most likely heard.
static void make_room(void)
{
	const struct lock *oldest = NULL;

	for (int i = 0; count == LOCKS && i < count; i++)
		if (locks[i].told_on && locks[i].told_on != PREPARED && (!oldest || locks[i].since < oldest->since))
			oldest = &locks[i];
	if (oldest)
		forget(oldest->chunk);
}

static void locked(struct lock made)
{
	struct lock *lock;

	commands_superseded(made.chunk);
	expire(made.since);
	lock = find(made.chunk);
	if (!lock)
		make_room();
	// Its holder goes on after an error, without having let go.
	if (lock)
		made.session = lock->session;
	else if (count < LOCKS)
		lock = &locks[count++];
	if (lock)
		*lock = made;
}

static void session_gone(uint32_t session)
{
	for (int i = 0; i < count; i++)
		if (locks[i].session == session && locks[i].told_on != PREPARED)
			locks[i].session = locks[i].told_on = 0;
}

// locks_see_change reads "VERSION: TIME|NAME(ARGUMENTS):RESULT".
void locks_see_change(const char *line)
{
	struct lock l = {.told_on = PREPARED};
	const char *change = strchr(line, '|');

	if (!change++ || sscanf(line, "%*u: %" SCNu32, &l.since) != 1)
		return;
	if (sscanf(change, "WRITE(%" SCNu32 ",%" SCNu32 ",%*u,%*u):%" SCNu64, &l.inode, &l.index, &l.chunk) == 3 ||
	    sscanf(change, "TRUNC(%" SCNu32 ",%" SCNu32 "):%" SCNu64, &l.inode, &l.index, &l.chunk) == 3)
		locked(l);
	else if (sscanf(change, "UNLOCK(%" SCNu64, &l.chunk) == 1 || sscanf(change, "ROLLBACK(%*u,%*u,%*u,%" SCNu64, &l.chunk) == 1)
		forget(l.chunk);
	else if (sscanf(change, "SETVERSION(%" SCNu64, &l.chunk) == 1)
		commands_superseded(l.chunk);
	else if (sscanf(change, "SESDEL(%" SCNu32, &l.session) == 1)
		session_gone(l.session);
	else if (strncmp(change, "REPAIR(", 7) == 0)
		commands_superseded(ANY_CHUNK); // it doesn't say whose version it sets
}

bool lock_is_prepared(uint64_t chunk)
{
	struct lock *lock = find(chunk);

	return lock && lock->told_on == PREPARED;
}

static void told(const struct connection *c, uint64_t chunk, uint64_t length)
{
	struct lock *lock = find(chunk);

	commands_superseded(chunk);
	if (!lock)
		return;
	lock->session = c->session;
	lock->length = length;
	lock->told_on = c->serial;
	notes_changed = true;
	if (!c->session)
		forget(chunk);
}

// locks_not_released: the connection has ended, or its session may only read.
void locks_not_released(const struct connection *c)
{
	for (int i = 0; i < count; i++)
		if (locks[i].released_on == c->serial)
			locks[i].released_on = locks[i].wanted_on = 0;
}

// locks_see_answer reports whether the packet is to be sent.
bool locks_see_answer(struct connection *c, const uint8_t *packet)
{
	const uint8_t *body = packet + HEADER;
	size_t size = size_of(packet);

	switch (type_of(packet) - 1) {
	case CLTOMA_FUSE_REGISTER:
		// version:32 session:32 and more. What is shorter is a status, or the challenge for a password.
		if (size > 32)
			c->session = get(body + 4, 4);
		break;
	case CLTOMA_FUSE_WRITE_CHUNK:
		// id:32 [protocol:8] length:64 chunk:64 version:32, and chunkservers of an even size each.
		if (size >= 24)
			told(c, get(body + 12 + size % 2, 8), get(body + 4 + size % 2, 8));
		break;
	case CLTOMA_FUSE_WRITE_CHUNK_END:
		// id:32 status:8. Clients count their ids from 1.
		if (size != 5 || get(body, 4) != 0)
			break;
		if (body[4] != 0)
			locks_not_released(c);
		return false;
	}
	return true;
}

// ends_write reports whether the end of a write is for mfsmaster, which would end the chunk's lock whoever has it. A client
// that has missed the answer says so again, and by then another may be writing. It is id:32 chunk:64 inode:32 index:32 length:64.
static bool ends_write(struct connection *c, const uint8_t *packet)
{
	const uint8_t *body = packet + HEADER;
	const struct lock *lock = find(get(body + 4, 8));
	uint8_t done[HEADER + 5] = {0};

	if (!lock || lock->session == c->session)
		return true;
	if (lock->told_on == PREPARED) {
		// Until the file's length is known: see pass_ends.
		append(&c->ends, packet, HEADER + size_of(packet));
		return false;
	}
	// A length that is new must not be lost: that client's lock had run out.
	if (!lock->session || get(body + 20, 8) > lock->length)
		return true;
	put(done, 4, CLTOMA_FUSE_WRITE_CHUNK_END + 1);
	put(done + 4, 4, sizeof done - HEADER);
	memcpy(done + HEADER, body, 4);
	connection_queue(c, done);
	return false;
}

// pass_ends judges those again that have waited, writes what is for mfsmaster to before, and returns its size.
static size_t pass_ends(struct connection *c, uint8_t *before, size_t room)
{
	struct buffer ends = c->ends;
	size_t passed = 0, size;

	if (ends.size > room)
		return 0;
	c->ends = (struct buffer){0};
	for (size_t at = 0; at < ends.size; at += size) {
		size = HEADER + size_of(ends.data + at);
		memcpy(before + passed, ends.data + at, size);
		passed += ends_write(c, ends.data + at) ? size : 0;
	}
	free(ends.data);
	return passed;
}

// locks_see_request reports whether the packet is for mfsmaster.
bool locks_see_request(struct connection *c, const uint8_t *packet)
{
	const uint8_t *body = packet + HEADER;
	size_t size = size_of(packet);

	switch (type_of(packet)) {
	case CLTOMA_FUSE_REGISTER:
		// Where mfsmaster refuses the session, it refuses what locks_release asks for as well.
		if (!c->session && size >= REGISTER_BLOB + 5 && body[REGISTER_BLOB] == REGISTER_RECONNECT)
			c->session = get(body + REGISTER_BLOB + 1, 4);
		break;
	case CLTOMA_FUSE_WRITE_CHUNK:
	case CLTOMA_FUSE_TRUNCATE:
		// id:32 inode:32 and more.
		for (int i = 0; c->session && size >= 8 && i < count; i++)
			if (locks[i].inode == get(body + 4, 4))
				locks[i].wanted_on = c->serial;
		break;
	case CLTOMA_FUSE_WRITE_CHUNK_END:
		return !c->session || size < 29 || size > HEAD - HEADER || ends_write(c, packet);
	}
	return true;
}

// abandoned reports whether nobody writes under a lock that the client may wait for.
static bool abandoned(const struct lock *lock, const struct connection *c, const uint8_t *packet)
{
	const uint8_t *body = packet + HEADER;

	if (lock->wanted_on != c->serial || lock->told_on >= c->serial || lock->released_on)
		return false;
	if (!lock->session)
		return true;
	// id:32 inode:32 index:32 flags:8
	return lock->session == c->session && type_of(packet) == CLTOMA_FUSE_WRITE_CHUNK && size_of(packet) >= 13 &&
	       lock->inode == get(body + 4, 4) && lock->index == get(body + 8, 4) && !(body[12] & CHUNKOPFLAG_CONTINUEOP);
}

// The end of a write that leaves the file's length alone: id:32 chunk:64 inode:32 length:64 flags:8.
enum { RELEASE = HEADER + 25 };

static void release(struct lock *lock, const struct connection *c, uint8_t *packet)
{
	memset(packet, 0, RELEASE);
	put(packet, 4, CLTOMA_FUSE_WRITE_CHUNK_END);
	put(packet + 4, 4, RELEASE - HEADER);
	put(packet + HEADER + 4, 8, lock->chunk);
	put(packet + HEADER + 12, 4, lock->inode);
	lock->released_on = c->serial;
	fprintf(stderr, "chunk %016" PRIX64 ": nobody writes under its lock, which is ended\n", lock->chunk);
}

// locks_release writes to before what mfsmaster is to do ahead of the packet, and returns its size. A client that waits
// sends one every other second.
size_t locks_release(struct connection *c, const uint8_t *packet, uint8_t *before, size_t room)
{
	size_t size = pass_ends(c, before, room);

	expire(time(NULL));
	for (int i = 0; i < count && size + RELEASE <= room; i++)
		if (abandoned(&locks[i], c, packet)) {
			release(&locks[i], c, before + size);
			size += RELEASE;
		}
	return size;
}

size_t locks_save(uint8_t *to)
{
	expire(time(NULL));
	for (int i = 0; i < count; i++)
		memcpy(to + i * LOCK_SIZE, &locks[i], LOCK_SIZE);
	return count * LOCK_SIZE;
}

void locks_load(const uint8_t *from, size_t size)
{
	for (count = 0; count < LOCKS && (size_t)count < size / LOCK_SIZE; count++)
		memcpy(&locks[count], from + count * LOCK_SIZE, LOCK_SIZE);
}
