// SPDX-License-Identifier: GPL-2.0-only

// Tests when queued requests run, and that each keeps its number.
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>

#include "MFSCommunication.h"

#define monotonic_useconds fake_useconds
#define antler_commit_due fake_due
#define antler_commit_microseconds fake_commit_time
#include "antler_gather.c"

struct matoclserventry {
	uint64_t number;
};

static uint64_t now = 1, commit_time = 1000;
static bool due;
static char trace[256];

uint64_t fake_useconds(void) { return now; }
bool fake_due(void) { return due; }
uint64_t fake_commit_time(void) { return commit_time; }

void matoclserv_gotpacket(struct matoclserventry *client, uint32_t type, const uint8_t *data, uint32_t length)
{
	assert(type == CLTOMA_FUSE_MKDIR);
	sprintf(trace + strlen(trace), "%.*s%" PRIu64 ";", (int)length, data, client->number);
}

static void send_mkdir(struct matoclserventry *client, const char *name, uint64_t number)
{
	client->number = number;
	assert(antler_gather_request(client, &client->number, CLTOMA_FUSE_MKDIR, (const uint8_t *)name, strlen(name)));
	assert(client->number == 0);
}

static void expect_after(uint64_t microseconds, const char *want)
{
	now += microseconds;
	run_batch();
	assert(strcmp(trace, want) == 0);
	trace[0] = 0;
}

int main(void)
{
	struct matoclserventry a = {0}, b = {0};

	timer = timerfd_create(CLOCK_MONOTONIC, 0);

	// Requests of a stock mount are not queued, and neither are lookups.
	assert(!antler_gather_request(&a, &a.number, CLTOMA_FUSE_MKDIR, NULL, 0));
	a.number = 1;
	assert(!antler_gather_request(&a, &a.number, CLTOMA_FUSE_LOOKUP, NULL, 0) && a.number == 1);

	// A single client does not wait.
	for (int i = 0; i < 2; i++) {
		send_mkdir(&a, "a", 1);
		expect_after(0, "a1;");
	}

	// A number that has arrived without its request is kept.
	send_mkdir(&a, "first", 2);
	send_mkdir(&a, "second", 3);
	a.number = 4;
	expect_after(0, "first2;second3;");
	assert(a.number == 4);

	// A batch waits for the size of the previous one, and skips a client that has gone.
	send_mkdir(&a, "a", 4);
	expect_after(0, "");
	expect_after(2 * commit_time - 1, "");
	antler_gather_drop(&a);
	send_mkdir(&b, "b", 1);
	expect_after(0, "b1;");

	// The wait is bounded after a slow commit.
	commit_time = 5000000;
	send_mkdir(&b, "b", 2);
	expect_after(0, "");
	expect_after(MAX_DELAY_MICROSECONDS, "b2;");

	// A request joins a commit that is due anyway.
	previous_count = 2;
	due = true;
	send_mkdir(&b, "b", 3);
	expect_after(0, "b3;");
	return 0;
}
