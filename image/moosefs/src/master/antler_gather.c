// SPDX-License-Identifier: GPL-2.0-only

#include "antler_gather.h"

#include <poll.h>
#include <string.h>
#include <sys/param.h>
#include <sys/timerfd.h>

#include "clocks.h"
#include "main.h"

#include "antler_array.h"
#include "antler_commit.h"
#include "antler_request.h"

// From matoclserv.c.
void matoclserv_gotpacket(struct matoclserventry *client, uint32_t type, const uint8_t *data, uint32_t length);

// A commit that has waited for an election or a stalled disk must not cause a delay of that length.
enum { MAX_DELAY_MICROSECONDS = 20000 };

struct request {
	// client is NULL once it has disconnected.
	struct matoclserventry *client;
	uint64_t *next_number, number;
	uint32_t type, length;
	// offset is the position in bodies.
	size_t offset;
};

static ANTLER_ARRAY(struct request) queued;
static ANTLER_ARRAY(uint8_t) bodies;
static size_t previous_count;

// timer wakes the main loop at the deadline, which is 0 unless requests wait.
static int timer = -1;
static uint64_t deadline;

bool antler_gather_request(struct matoclserventry *client, uint64_t *number, uint32_t type, const uint8_t *data, uint32_t length)
{
	if (timer < 0 || !*number || !antler_request_kind(type))
		return false;
	*ANTLER_EXTEND(queued, 1) = (struct request){client, number, *number, type, length, bodies.count};
	memcpy(ANTLER_EXTEND(bodies, length), data, length);
	*number = 0;
	return true;
}

void antler_gather_drop(struct matoclserventry *client)
{
	for (size_t i = 0; i < queued.count; i++)
		if (queued.items[i].client == client)
			queued.items[i].client = NULL;
}

static void run(const struct request *request)
{
	// The number of the client's next request may have arrived already.
	uint64_t next = *request->next_number;

	*request->next_number = request->number;
	matoclserv_gotpacket(request->client, request->type, bodies.items + request->offset, request->length);
	*request->next_number = next;
}

static bool keep_waiting(void)
{
	if (queued.count >= previous_count || antler_commit_due())
		return false;
	if (!deadline) {
		uint64_t delay = MIN(2 * antler_commit_microseconds(), MAX_DELAY_MICROSECONDS);

		deadline = monotonic_useconds() + delay;
		// Without the timer, the main loop still wakes every 10 ms.
		timerfd_settime(timer, 0, &(struct itimerspec){.it_value.tv_nsec = delay * 1000}, NULL);
	}
	return monotonic_useconds() < deadline;
}

static void run_batch(void)
{
	if (!queued.count || keep_waiting())
		return;
	for (size_t i = 0; i < queued.count; i++)
		if (queued.items[i].client)
			run(&queued.items[i]);
	previous_count = queued.count;
	queued.count = bodies.count = deadline = 0;
}

static void poll_timer(struct pollfd *all, uint32_t *count)
{
	if (deadline)
		all[(*count)++] = (struct pollfd){.fd = timer, .events = POLLIN};
}

// The timer need not be read, because setting it clears it.
static void ignore_timer(struct pollfd *all)
{
	(void)all;
}

void antler_gather_init(void)
{
	if (!antler_commit_enabled())
		return;
	timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
	if (timer < 0)
		antler_fatal("create a timer");
	main_poll_register(poll_timer, ignore_timer);
	main_eachloop_register(run_batch);
}
