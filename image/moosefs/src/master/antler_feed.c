// SPDX-License-Identifier: GPL-2.0-only

#include "antler_feed.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int antler_feed_read(struct antler_feed *feed, int fd)
{
	ssize_t n;

	memmove(feed->data, feed->data + feed->start, feed->end - feed->start);
	feed->end -= feed->start;
	feed->start = 0;
	if (feed->end == sizeof feed->data) {
		errno = EMSGSIZE;
		return -1;
	}

	n = TEMP_FAILURE_RETRY(read(fd, feed->data + feed->end, sizeof feed->data - feed->end));
	if (n == 0)
		errno = EPIPE;
	if (n <= 0)
		return -1;
	feed->end += n;
	return 0;
}

const char *antler_feed_next(struct antler_feed *feed)
{
	char *line = feed->data + feed->start;
	char *newline = memchr(line, '\n', feed->end - feed->start);

	if (newline == NULL)
		return NULL;
	*newline = '\0';
	feed->start = newline + 1 - feed->data;
	return line;
}

// parse_version returns what follows the number at the start of text, or NULL if there is none.
static const char *parse_version(const char *text, uint64_t *version)
{
	char *rest;

	if (!isdigit((unsigned char)*text))
		return NULL;
	errno = 0;
	*version = strtoull(text, &rest, 10);
	return errno == 0 ? rest : NULL;
}

struct antler_request antler_feed_parse(const char *line)
{
	static const char promote[] = "promote ";
	struct antler_request request = {.kind = ANTLER_INVALID};
	const char *rest = parse_version(line, &request.version);

	if (rest != NULL && strncmp(rest, ": ", 2) == 0) {
		request.kind = ANTLER_CHANGE;
		request.change = rest + 2;
	} else if (strcmp(line, "load") == 0) {
		request.kind = ANTLER_LOAD;
	} else if (strcmp(line, "sync") == 0) {
		request.kind = ANTLER_SYNC;
	} else if (strncmp(line, promote, strlen(promote)) == 0) {
		rest = parse_version(line + strlen(promote), &request.version);
		if (rest != NULL && *rest == '\0')
			request.kind = ANTLER_PROMOTE;
	}
	return request;
}
