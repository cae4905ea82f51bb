// Each turn of mfsmaster's loop as one transaction, loaded into it with LD_PRELOAD.
//
// With CHANGELOG_SAVE_MODE 2 mfsmaster has each change flushed to the disk before it looks at the next request.
// It has one thread: all clients wait for each other's changes. But nobody knows of a change before mfsmaster
// sends something. So changes and packets are kept here until it waits for requests again, and then
//
//   whatever leaves this process leaves it after every line of the changelog before it is on the disk.
//
// The same write holds what the changelog doesn't tell the next mfsmaster of a write that is under way: who was told of
// a chunk's lock, and what chunkservers were told to do. docs/design/interrupted-writes.md says why.
//
//   libc.c        where mfsmaster calls this library, and when it commits
//   changelog.c   lines, and how they get onto the disk
//   connection.c  packets on their way in and out
//   locks.c       chunks that are locked, and for whom
//   commands.c    what chunkservers were told to do to them
//   space.c       writes that come before the free space is counted
//   verdicts.c    errors that mfsmaster can't be sure of yet
//
// All this rests on mfsmaster being one thread that has no other ways out than those in libc.c: the build
// looks whether the packaged one is (Check in preload.go).
#define _GNU_SOURCE
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>
#include <sys/uio.h>

#pragma GCC visibility push(hidden)

#define CHANGELOG "changelog.0.mfs"

// A packet is its type, the size of its body, and that: MooseFS's MFSCommunication.h. The type of an answer is the
// next after its request's.
enum {
	CSTOMA_CURRENT_LOAD = 103,
	MATOCS_MASTER_ACK = 104,
	MATOCS_CREATE = 110,
	MATOCS_DUPLICATE = 130,
	MATOCS_SET_VERSION = 140,
	MATOCS_TRUNCATE = 160,
	MATOCS_DUPTRUNC = 170,
	CLTOMA_FUSE_REGISTER = 400,
	CLTOMA_FUSE_READ_CHUNK = 432,
	CLTOMA_FUSE_WRITE_CHUNK = 434,
	CLTOMA_FUSE_WRITE_CHUNK_END = 436,
	CLTOMA_FUSE_TRUNCATE = 464,
};

// HEAD is as much of a packet as is looked at, with its header.
enum { HEADER = 8, HEAD = 80 };

// get reads a number of so many bytes in the protocol's order.
static inline uint64_t get(const uint8_t *from, int bytes)
{
	uint64_t n = 0;

	while (bytes--)
		n = n << 8 | *from++;
	return n;
}

static inline void put(uint8_t *to, int bytes, uint64_t n)
{
	for (; bytes--; n >>= 8)
		to[bytes] = n;
}

static inline uint32_t type_of(const uint8_t *packet) { return get(packet, 4); }
static inline size_t size_of(const uint8_t *packet) { return get(packet + 4, 4); }

struct buffer {
	uint8_t *data;
	size_t size, room;
};

// As many as fit into a block of the journal. Of more writes at a time the rest is left to MooseFS.
enum { LOCKS = 48, COMMANDS = 56 };

struct connection {
	struct connection *next;
	int fd;
	uint64_t serial; // from 1, in the order of their making

	struct buffer out;
	size_t sent; // of out
	bool jammed; // the kernel took less than all
	bool closed; // by mfsmaster, with something left to send

	uint8_t head[HEAD]; // of the packet that is coming in
	size_t has, rest; // bytes in head, and yet to come after it
	bool dropped; // that packet isn't for mfsmaster

	uint32_t session; // of a client, or 0
	struct buffer ends; // of its writes, which wait to be judged

	uint16_t chunkserver; // its id, or 0
	uint64_t awaited[COMMANDS]; // chunks of the commands that were repeated to it
	int awaiting;
	struct buffer welcome; // which waits for their answers,
	int64_t welcome_by; // until then
	bool late; // it has carried one out after its welcome
};

// libc.c
_Noreturn void end(const char *doing);
void append(struct buffer *to, const void *data, size_t size);
int64_t microseconds(void);

// changelog.c
extern bool notes_changed;
void notes_inherit(void);
FILE *changelog_open(void);
void changelog_line_ends(void);
bool uncommitted(void);
void commit(void);
void changelog_finish(void);
void changelog_forget(void);

// connection.c
void connection_begin(int fd);
struct connection *connection_of(int fd);
ssize_t connection_read(struct connection *c, uint8_t *to, size_t room);
ssize_t connection_take(struct connection *c, const struct iovec *packets, int count);
void connection_queue(struct connection *c, const uint8_t *packet);
void connections_send(void);
void connection_break(const struct connection *c);
void connection_close(struct connection *c);
void connections_forget(void);

// locks.c
void locks_see_change(const char *line);
bool locks_see_answer(struct connection *c, const uint8_t *packet);
bool locks_see_request(struct connection *c, const uint8_t *packet);
size_t locks_release(struct connection *c, const uint8_t *packet, uint8_t *before, size_t room);
void locks_not_released(const struct connection *c);
bool lock_is_prepared(uint64_t chunk);
size_t locks_save(uint8_t *to);
void locks_load(const uint8_t *from, size_t size);

// commands.c
bool commands_see_sent(struct connection *c, const uint8_t *packet);
bool commands_see_answer(struct connection *c, const uint8_t *packet);
void commands_done(uint64_t chunk);
void commands_left(const struct connection *c);
enum { ANY_CHUNK = 0 };
void commands_superseded(uint64_t chunk);
size_t commands_save(uint8_t *to);
void commands_load(const uint8_t *from, size_t size);

// space.c
void space_see_chunkservers(int more);
void space_see_request(uint8_t *packet);

// verdicts.c
void verdicts_put_off(void);
void verdicts_see_answer(uint8_t *packet);

// What each takes of the notes, in bytes.
enum { LOCK_SIZE = 32, COMMAND_SIZE = 44 };

#pragma GCC visibility pop
