// SPDX-License-Identifier: GPL-2.0-only

#include "antler_follower.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "main.h"
#include "metadata.h"
#include "mfslog.h"
#include "restore.h"

#include "antler_feed.h"
#include "antler_run.h"
#include "antler_standby.h"

// metadata.c exports this function without declaring it.
int meta_loadfile(const char *filename);

#define SOCKET_NAME "feed"
#define EMPTY_IMAGE "MFSM NEW"

#define IMAGE_CONNECT_MS 10000

static int listener = -1, feeder = -1;
static struct antler_feed feed;
static bool loaded, promoted;
static uint64_t busy_us;

static uint64_t microseconds(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (uint64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

// give_up tells the feeder why, and discards the metadata.
__attribute__((noreturn, format(printf, 1, 2))) static void give_up(const char *format, ...)
{
	char reason[256];
	va_list args;

	va_start(args, format);
	vsnprintf(reason, sizeof reason, format, args);
	va_end(args);
	mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_NOTICE, "follower discarded: %s", reason);
	if (feeder >= 0)
		dprintf(feeder, "error %s\n", reason);
	antler_standby_reset();
}

static void listen_for_feeder(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX, .sun_path = SOCKET_NAME};

	unlink(SOCKET_NAME);
	listener = socket(AF_UNIX, SOCK_STREAM, 0);
	if (listener < 0 || bind(listener, (struct sockaddr *)&address, sizeof address) < 0 || listen(listener, 2) < 0)
		antler_standby_fail("listen for the feeder");
}

static void stop_listening(void)
{
	if (listener < 0)
		return;
	unlink(SOCKET_NAME);
	close(listener);
	listener = -1;
}

static void accept_feeder(void)
{
	feeder = accept(listener, NULL, NULL);
	if (feeder >= 0)
		dprintf(feeder, "follower 1\n");
}

// load_empty loads the image of a new file system, which MooseFS accepts only from a file.
static int load_empty(void)
{
	FILE *file = fopen("empty", "w");

	if (file == NULL)
		return -1;
	fputs(EMPTY_IMAGE, file);
	return fclose(file) == 0 ? meta_loadfile("empty") : -1;
}

static void load(void)
{
	struct pollfd connecting = {.fd = listener, .events = POLLIN};
	uint64_t before = microseconds(CLOCK_PROCESS_CPUTIME_ID);
	char signature[sizeof EMPTY_IMAGE] = "";
	int image, status;

	if (loaded)
		give_up("an image is already loaded");
	if (poll(&connecting, 1, IMAGE_CONNECT_MS) != 1 || (image = accept(listener, NULL, NULL)) < 0)
		give_up("the feeder did not connect to send the image");
	stop_listening();

	if (recv(image, signature, strlen(EMPTY_IMAGE), MSG_PEEK | MSG_WAITALL) > 0 && strcmp(signature, EMPTY_IMAGE) == 0) {
		close(image);
		status = load_empty();
	} else {
		status = meta_downloadall(image);
	}
	if (status < 0)
		give_up("the image is incomplete or damaged");

	loaded = true;
	busy_us = microseconds(CLOCK_PROCESS_CPUTIME_ID) - before;
}

// apply applies one change. Unlike a cold start, restore_net also rejects a line that it cannot parse.
static void apply(uint64_t version, const char *change)
{
	uint64_t before = microseconds(CLOCK_MONOTONIC);

	if (restore_net(version, change, NULL) < 0)
		give_up("change %" PRIu64 " does not apply: %.100s", version, change);
	busy_us += microseconds(CLOCK_MONOTONIC) - before;
}

static void handle(const char *line)
{
	struct antler_request request = antler_feed_parse(line);

	promoted = false;
	if (!loaded && request.kind != ANTLER_LOAD)
		give_up("no image is loaded");

	switch (request.kind) {
	case ANTLER_CHANGE:
		apply(request.version, request.change);
		return;
	case ANTLER_LOAD:
		load();
		break;
	case ANTLER_SYNC:
		break;
	case ANTLER_PROMOTE:
		if (request.version != meta_version())
			give_up("at version %" PRIu64 ", not %" PRIu64, meta_version(), request.version);
		promoted = true;
		break;
	case ANTLER_INVALID:
		give_up("invalid request: %.100s", line);
	}
	dprintf(feeder, "at %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", meta_version(), meta_get_id(), busy_us);
}

static void read_feeder(void)
{
	const char *line;

	if (antler_feed_read(&feed, feeder) < 0)
		give_up("%s", errno == EMSGSIZE ? "a line is too long" : "the feed has ended");
	while ((line = antler_feed_next(&feed)) != NULL)
		handle(line);
}

// follow serves the feeder until the start. The feed has priority, so that a feeder that hangs up before the start
// always gets a cold start.
static void follow(void)
{
	for (;;) {
		struct pollfd fds[] = {
			{.fd = feeder >= 0 ? feeder : listener, .events = POLLIN},
			{.fd = STDIN_FILENO, .events = POLLIN},
		};

		if (poll(fds, 2, -1) < 0 && errno != EINTR)
			antler_standby_fail("wait for the start");
		// Some changes read MooseFS's cached time, which only the main loop would advance.
		main_time_refresh();

		// poll checks the descriptors one after the other, so the feed may have ended in between.
		if (fds[1].revents && poll(fds, 1, 0) == 0)
			return;
		if (fds[0].revents && feeder >= 0)
			read_feeder();
		else if (fds[0].revents)
			accept_feeder();
	}
}

int antler_follower_await_start(void)
{
	if (antler_standby_begin()) {
		listen_for_feeder();
		follow();
		if (loaded && !promoted)
			give_up("started without a promotion");

		stop_listening();
		if (feeder >= 0)
			close(feeder);
		antler_standby_end();
	}
	antler_run_begin();

	if (loaded)
		mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_INFO, "follower promoted at version %" PRIu64, meta_version());
	return loaded;
}
