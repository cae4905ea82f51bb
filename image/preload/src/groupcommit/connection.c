// The connections that mfsmaster has accepted. What it sends is kept until the next commit, and each packet is
// shown to locks.c and commands.c, both ways.
#include "groupcommit.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

// By descriptor, as many as mfsmaster can wait for: MFSMAXFILES.
enum { FILES = 16384 };
static struct connection *all[FILES];
// Those that have something to send.
static struct connection *sending;

void connection_begin(int fd)
{
	static uint64_t serial;

	errno = EMFILE;
	if (fd >= FILES || !(all[fd] = calloc(1, sizeof *all[fd])))
		end("accept");
	all[fd]->fd = fd;
	all[fd]->serial = ++serial;
}

struct connection *connection_of(int fd)
{
	return fd >= 0 && fd < FILES ? all[fd] : NULL;
}

// connection_break has both ends find that it is over.
void connection_break(const struct connection *c)
{
	syscall(SYS_shutdown, c->fd, SHUT_RDWR);
}

static void discard(struct connection *c)
{
	// A child that dumps all metadata has it open as well.
	syscall(SYS_shutdown, c->fd, SHUT_WR);
	syscall(SYS_close, c->fd);
	free(c->out.data);
	free(c->ends.data);
	free(c->welcome.data);
	free(c);
}

// connection_close does so after the next commit, where packets wait for that.
void connection_close(struct connection *c)
{
	locks_not_released(c);
	if (c->chunkserver) {
		commands_left(c);
		space_see_chunkservers(-1);
		verdicts_put_off();
	}
	all[c->fd] = NULL;
	c->closed = true;
	if (!c->out.size)
		discard(c);
}

// connections_forget is for a child: they are its parent's.
void connections_forget(void)
{
	memset(all, 0, sizeof all);
	sending = NULL;
}

// connection_queue has a packet sent after the next commit.
void connection_queue(struct connection *c, const uint8_t *packet)
{
	size_t size = HEADER + size_of(packet);

	if (!c->out.size) {
		c->next = sending;
		sending = c;
	}
	append(&c->out, packet, size);
	verdicts_see_answer(c->out.data + c->out.size - size);
}

// connection_take takes all, or nothing and returns -1. So each part is a whole packet, as mfsmaster has made it.
ssize_t connection_take(struct connection *c, const struct iovec *packets, int count)
{
	ssize_t size = 0;

	if (c->jammed)
		return -1;
	for (int i = 0; i < count; i++) {
		const uint8_t *packet = packets[i].iov_base;

		if (packets[i].iov_len < HEADER || packets[i].iov_len != HEADER + size_of(packet)) {
			errno = EPROTO;
			end("send a part of a packet");
		}
		if (locks_see_answer(c, packet) && commands_see_sent(c, packet))
			connection_queue(c, packet);
		size += packets[i].iov_len;
	}
	return size;
}

static void send_to(struct connection *c)
{
	ssize_t n = syscall(SYS_sendto, c->fd, c->out.data + c->sent, c->out.size - c->sent, MSG_NOSIGNAL, NULL, 0);

	if (n < 0 && errno != EAGAIN && errno != EINTR) {
		connection_break(c);
		n = c->out.size - c->sent;
	}
	c->sent += n < 0 ? 0 : n;
	c->jammed = c->sent < c->out.size;
	if (c->jammed)
		return;
	free(c->out.data);
	c->out = (struct buffer){0};
	c->sent = 0;
}

// connections_send sends what the kernel takes. The rest goes after the next turn, 10 ms later at most.
void connections_send(void)
{
	for (struct connection **at = &sending; *at;) {
		struct connection *c = *at;

		send_to(c);
		if (c->jammed && !c->closed)
			at = &c->next;
		else
			*at = c->next;
		if (c->closed)
			discard(c);
	}
}

static size_t least(size_t a, size_t b)
{
	return a < b ? a : b;
}

// lacking is how much of the head of the next packet has yet to come.
static size_t lacking(const struct connection *c)
{
	return (c->has < HEADER ? HEADER : least(HEAD, HEADER + size_of(c->head))) - c->has;
}

// pass_head hands mfsmaster the head of a packet, and before it what it is to do first, for which there is spare room.
static size_t pass_head(struct connection *c, uint8_t *to, size_t spare)
{
	size_t has = c->has, before;

	c->has = 0;
	c->rest = HEADER + size_of(c->head) - has;
	c->dropped = !commands_see_answer(c, c->head) || !locks_see_request(c, c->head);
	if (c->dropped)
		return 0;
	space_see_request(c->head);
	before = locks_release(c, c->head, to, spare);
	memcpy(to + before, c->head, has);
	return before + has;
}

// connection_read reads less than there is room for, 64 KiB in mfsmaster, which comes again for the rest.
ssize_t connection_read(struct connection *c, uint8_t *to, size_t room)
{
	static uint8_t came[48 * 1024];
	ssize_t size;
	size_t passed = 0, n;

	if (room <= sizeof came + HEAD) {
		errno = ENOBUFS;
		end("read a connection");
	}
	size = syscall(SYS_read, c->fd, came, sizeof came);
	if (size <= 0)
		return size;
	for (size_t at = 0; at < (size_t)size; at += n) {
		n = least(size - at, c->rest ? c->rest : lacking(c));
		if (c->rest) {
			c->rest -= n;
			memcpy(to + passed, came + at, n);
			passed += c->dropped ? 0 : n;
			continue;
		}
		memcpy(c->head + c->has, came + at, n);
		c->has += n;
		if (!lacking(c))
			passed += pass_head(c, to + passed, room - passed - c->has - (size - at - n));
	}
	errno = EAGAIN;
	return passed ? (ssize_t)passed : -1;
}
