// SPDX-License-Identifier: GPL-2.0-only

#include "antler_dial.c"

#include <assert.h>
#include <sys/socket.h>

enum { LOOPBACK = 0x7F000001, PATIENCE_MS = 30000 };

int main(void)
{
	struct antler_dialer dialer = { 0 };
	int listener = tcpsocket(), sock;
	uint16_t port;

	// A port that is bound but does not listen refuses connections.
	assert(tcpnumbind(listener, LOOPBACK, 0) == 0 && tcpgetmyaddr(listener, NULL, &port) == 0);
	assert(antler_dial(&dialer, 0, LOOPBACK, port, 120) == -1);
	assert(dialer.backoff == 0);

	// Connections without a registration back off, up to the limit.
	assert(listen(listener, 16) == 0);
	for (double want = FAST_INTERVAL; want < 2 * MAX_BACKOFF; want *= 2) {
		dialer.due = 0;
		assert((sock = antler_dial(&dialer, LOOPBACK, LOOPBACK, port, PATIENCE_MS)) >= 0);
		assert(dialer.count == 0 && dialer.backoff == earlier(want, MAX_BACKOFF));
		close(sock);
	}
	antler_dial_reset(&dialer);
	assert(dialer.due == 0 && dialer.backoff == 0);

	// A full accept queue drops SYNs. The attempts stay open, but their number is bounded.
	assert(listen(listener, 1) == 0);
	for (int i = 0; i < 2 * ANTLER_DIAL_ATTEMPTS; i++) {
		dialer.due = 0;
		assert(antler_dial(&dialer, 0, LOOPBACK, port, 0) == -1);
	}
	assert(dialer.count == ANTLER_DIAL_ATTEMPTS);
	assert(listen(listener, 128) == 0);
	assert((sock = antler_dial(&dialer, 0, LOOPBACK, port, PATIENCE_MS)) >= 0);
	assert(dialer.count == 0);
	return 0;
}
