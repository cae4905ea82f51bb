// SPDX-License-Identifier: GPL-2.0-only

// A dialer connects to the master as soon as the master listens. It starts a new TCP connection every 50 ms, which
// covers both a refused SYN and a lost one (the kernel retransmits only after 1 s). Earlier attempts stay open, so a
// link with a long round trip works too.
#ifndef ANTLER_DIAL_H
#define ANTLER_DIAL_H

#include <poll.h>
#include <stdint.h>

enum { ANTLER_DIAL_ATTEMPTS = 40 };

// The zero value is ready for use. A dialer is not thread-safe.
struct antler_dialer {
	// The open attempts, oldest first.
	struct pollfd attempts[ANTLER_DIAL_ATTEMPTS];
	unsigned count;
	// When the outage began and when the next attempt is due, in monotonic seconds.
	double began, due;
	// The delay after the last connection that did not lead to a registration.
	double backoff;
};

// Starts an attempt if one is due, and waits up to timeout_ms for any to succeed. Returns a non-blocking socket, or -1.
// A source of 0 leaves the source address to the kernel.
int antler_dial(struct antler_dialer *dialer, uint32_t source, uint32_t ip, uint16_t port, int timeout_ms);

// Closes the open attempts.
void antler_dial_cancel(struct antler_dialer *dialer);

// Ends the outage once the master has accepted the registration. Until then each connection doubles the delay before
// the next, up to 2 s, so that a master that rejects the registration is not flooded.
void antler_dial_reset(struct antler_dialer *dialer);

#endif
