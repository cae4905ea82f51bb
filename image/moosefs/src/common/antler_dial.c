// SPDX-License-Identifier: GPL-2.0-only

#include "antler_dial.h"

#include <string.h>
#include <unistd.h>

#include "clocks.h"
#include "sockets.h"

// In seconds. An outage that outlasts any failover is polled at the slow interval.
static const double FAST_INTERVAL = 0.05, SLOW_INTERVAL = 0.5, SLOW_AFTER = 60, MAX_BACKOFF = 2;

static int take(struct antler_dialer *dialer, unsigned index)
{
	int sock = dialer->attempts[index].fd;

	dialer->count--;
	memmove(dialer->attempts + index, dialer->attempts + index + 1, (dialer->count - index) * sizeof(struct pollfd));
	return sock;
}

static void start_attempt(struct antler_dialer *dialer, uint32_t source, uint32_t ip, uint16_t port)
{
	if (dialer->count == ANTLER_DIAL_ATTEMPTS)
		close(take(dialer, 0));

	int sock = tcpsocket();

	if (sock < 0)
		return;
	if (tcpnonblock(sock) < 0 || (source && tcpnumbind(sock, source, 0) < 0) || tcpnumconnect(sock, ip, port) < 0) {
		close(sock);
		return;
	}
	tcpnodelay(sock);
	dialer->attempts[dialer->count++] = (struct pollfd){ .fd = sock, .events = POLLOUT };
}

// Returns the socket of an attempt that succeeded, or -1, and closes those that failed.
static int collect(struct antler_dialer *dialer, int timeout_ms)
{
	if (poll(dialer->attempts, dialer->count, timeout_ms) <= 0)
		return -1;
	for (unsigned i = dialer->count; i-- > 0;) {
		if (!dialer->attempts[i].revents)
			continue;

		int sock = take(dialer, i);

		if (tcpgetstatus(sock) == 0)
			return sock;
		close(sock);
	}
	return -1;
}

static double earlier(double a, double b)
{
	return a < b ? a : b;
}

int antler_dial(struct antler_dialer *dialer, uint32_t source, uint32_t ip, uint16_t port, int timeout_ms)
{
	double now = monotonic_seconds(), deadline = now + timeout_ms / 1000.0;
	int sock;

	if (dialer->began == 0)
		dialer->began = now;
	do {
		if (now >= dialer->due) {
			start_attempt(dialer, source, ip, port);
			dialer->due = now + (now - dialer->began < SLOW_AFTER ? FAST_INTERVAL : SLOW_INTERVAL);
		}
		sock = collect(dialer, timeout_ms ? (int)((earlier(dialer->due, deadline) - now) * 1000) + 1 : 0);
		now = monotonic_seconds();
	} while (sock < 0 && now < deadline);

	if (sock >= 0) {
		antler_dial_cancel(dialer);
		dialer->backoff = dialer->backoff ? earlier(2 * dialer->backoff, MAX_BACKOFF) : FAST_INTERVAL;
		dialer->due = now + dialer->backoff;
	}
	return sock;
}

void antler_dial_cancel(struct antler_dialer *dialer)
{
	while (dialer->count)
		close(take(dialer, dialer->count - 1));
}

void antler_dial_reset(struct antler_dialer *dialer)
{
	antler_dial_cancel(dialer);
	dialer->began = dialer->due = dialer->backoff = 0;
}
