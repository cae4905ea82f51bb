// SPDX-License-Identifier: GPL-2.0-only

// The store that commits through antlerd, to the Raft log; see docs/design/raft-engine.md. antlerd writes the changelog.
//
// Each request waits for its reply. If antlerd restarts, the request is repeated on a new connection; its run and
// sequence number make it take effect once. The other end is services/raftengine/commit_server.go.
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>

#include "antler_fatal.h"
#include "antler_store.h"

// The operations of fsm.Change.
enum { OPEN = 2, APPEND = 3, ROTATE = 4 };

enum { PROTOCOL = 1, RETRY_NANOSECONDS = 10 * 1000 * 1000 };

// A request is followed by the locks, the commands and the lines.
struct request {
	uint16_t protocol, op;
	uint32_t locks_size, commands_size, lines_size;
	uint64_t epoch, run, seq, version;
};

// The reply to OPEN is followed by the locks and the commands. An epoch of 0 is a rejection.
struct reply {
	uint64_t epoch;
	uint32_t locks_size, commands_size;
};

_Static_assert(sizeof(struct request) == 48 && sizeof(struct reply) == 16, "no padding");
_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "requests and replies are little-endian");

static int antlerd = -1;
static uint64_t epoch, run, next_seq;
static uint8_t *inherited;

static bool connect_to_antlerd(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};

	strncpy(address.sun_path, getenv(ANTLER_COMMIT_SOCKET), sizeof address.sun_path - 1);
	antlerd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	return antlerd >= 0 && connect(antlerd, (struct sockaddr *)&address, sizeof address) == 0;
}

// send_all needs one system call unless a signal interrupts it.
static bool send_all(struct iovec *parts, size_t count)
{
	while (count) {
		ssize_t sent = sendmsg(antlerd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = count}, MSG_NOSIGNAL);

		if (sent < 0 && errno == EINTR)
			continue;
		if (sent < 0)
			return false;
		for (; count && (size_t)sent >= parts->iov_len; parts++, count--)
			sent -= parts->iov_len;
		if (count)
			*parts = (struct iovec){(uint8_t *)parts->iov_base + sent, parts->iov_len - sent};
	}
	return true;
}

static bool receive_all(void *data, size_t size)
{
	for (size_t done = 0; done < size;) {
		ssize_t n = read(antlerd, (uint8_t *)data + done, size - done);

		if (n == 0 || (n < 0 && errno != EINTR))
			return false;
		done += n < 0 ? 0 : n;
	}
	return true;
}

static bool receive_notes(size_t size)
{
	if (size && !(inherited = realloc(inherited, size)))
		antler_fatal("allocate the inherited notes");
	return receive_all(inherited, size);
}

static bool exchange(struct request *request, const struct antler_batch *batch, struct reply *reply)
{
	struct iovec parts[] = {
		{request, sizeof *request},
		{(void *)batch->notes.locks.data, batch->notes.locks.size},
		{(void *)batch->notes.commands.data, batch->notes.commands.size},
		{(void *)batch->lines.data, batch->lines.size},
	};

	return (antlerd >= 0 || connect_to_antlerd()) && send_all(parts, sizeof parts / sizeof *parts) &&
	       receive_all(reply, sizeof *reply) && receive_notes((size_t)reply->locks_size + reply->commands_size);
}

// call returns once the quorum has accepted the request.
static struct reply call(uint16_t op, const struct antler_batch *batch)
{
	struct request request = {
		PROTOCOL, op, batch->notes.locks.size, batch->notes.commands.size, batch->lines.size,
		epoch, run, next_seq++, batch->first_version,
	};
	struct reply reply;

	while (!exchange(&request, batch, &reply)) {
		if (antlerd >= 0)
			close(antlerd);
		antlerd = -1;
		nanosleep(&(struct timespec){.tv_nsec = RETRY_NANOSECONDS}, NULL);
	}
	errno = ESTALE;
	if (!reply.epoch)
		antler_fatal("commit, because the quorum has rejected this master");
	return reply;
}

static struct antler_notes raft_open(uint64_t version)
{
	struct reply reply;

	while (!run)
		if (getrandom(&run, sizeof run, 0) < 0 && errno != EINTR)
			antler_fatal("choose the ID of this run");
	reply = call(OPEN, &(struct antler_batch){.first_version = version});
	epoch = reply.epoch;
	if (!inherited)
		return (struct antler_notes){0};
	return (struct antler_notes){{inherited, reply.locks_size}, {inherited + reply.locks_size, reply.commands_size}};
}

static void raft_commit(const struct antler_batch *batch)
{
	call(APPEND, batch);
}

static bool raft_rotate(uint64_t version)
{
	call(ROTATE, &(struct antler_batch){.first_version = version});
	return false;
}

const struct antler_store antler_raft_store = {.open = raft_open, .commit = raft_commit, .rotate = raft_rotate};
