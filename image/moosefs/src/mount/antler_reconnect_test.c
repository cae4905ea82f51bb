// SPDX-License-Identifier: GPL-2.0-only

#include "antler_reconnect.c"

#include <assert.h>

#include "clocks.h"

static const uint64_t HOUR = 3600000000, BRIEF = 20000;

static void *delay_for_an_hour(void *unused)
{
	antler_reconnect_delay(HOUR);
	return unused;
}

static void reconnect(void)
{
	dialer.began = 1;
	antler_reconnect_done();
}

int main(void)
{
	pthread_t waiter;

	// A reconnection ends a delay, whether it comes during the delay or before it.
	assert(pthread_create(&waiter, NULL, delay_for_an_hour, NULL) == 0);
	usleep(BRIEF);
	reconnect();
	assert(pthread_join(waiter, NULL) == 0);
	antler_reconnect_delay(HOUR);

	// Neither the same reconnection nor an ordinary packet ends the next one.
	uint64_t start = monotonic_useconds();

	antler_reconnect_done();
	antler_reconnect_delay(BRIEF);
	assert(monotonic_useconds() - start >= BRIEF - 1);
	return 0;
}
