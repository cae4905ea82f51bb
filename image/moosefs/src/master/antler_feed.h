// SPDX-License-Identifier: GPL-2.0-only

// Splits a follower's input into requests; antler_follower.h describes them.

#ifndef ANTLER_FEED_H
#define ANTLER_FEED_H

#include <stddef.h>
#include <stdint.h>

// A zeroed antler_feed is empty. It holds MooseFS's longest change, 200,000 bytes (MAXLOGLINESIZE in changelog.c).
struct antler_feed {
	char data[256 * 1024];
	size_t start, end;
};

enum antler_request_kind { ANTLER_INVALID, ANTLER_LOAD, ANTLER_CHANGE, ANTLER_SYNC, ANTLER_PROMOTE };

struct antler_request {
	enum antler_request_kind kind;
	// version is set for a change and a promotion, and change for a change.
	uint64_t version;
	const char *change;
};

// antler_feed_read reads from fd once. It returns -1 with errno set on an error, with EPIPE at the end of the input,
// and with EMSGSIZE if a line does not fit.
int antler_feed_read(struct antler_feed *feed, int fd);

// antler_feed_next returns the next complete line without its newline, or NULL. The line is valid until the next read.
const char *antler_feed_next(struct antler_feed *feed);

struct antler_request antler_feed_parse(const char *line);

#endif
