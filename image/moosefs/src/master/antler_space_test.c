// SPDX-License-Identifier: GPL-2.0-only

#include "antler_space.h"

#include <assert.h>
#include <stdint.h>

#include "MFSCommunication.h"

static double now;
static uint8_t progress;
static uint16_t servers;
static uint64_t total_bytes, free_bytes;

double monotonic_seconds(void) { return now; }
uint8_t chunk_counters_in_progress(void) { return progress; }
uint16_t matocsserv_servers_count(void) { return servers; }

void matocsserv_getspace(uint64_t *total, uint64_t *available, uint64_t *unused)
{
	*total = total_bytes;
	*available = 0;
	*unused = free_bytes;
}

static bool fails_after(double seconds)
{
	now += seconds;
	return antler_space_timed_out(false);
}

int main(void)
{
	// Without chunkservers, nothing is known about the space.
	assert(!fails_after(0) && !fails_after(100) && !antler_space_exhausted());

	servers = 2;
	assert(!fails_after(0) && !fails_after(11) && fails_after(1));

	// A chunk that fits restarts the wait, and so does another chunkserver.
	assert(!antler_space_timed_out(true) && !fails_after(100) && fails_after(12));
	servers = 3;
	assert(!fails_after(0) && fails_after(12));

	total_bytes = free_bytes = 1;
	assert(!antler_space_exhausted());
	free_bytes = 0;
	assert(antler_space_exhausted());

	progress = CHUNKSERVERS_CONNECTING;
	assert(!fails_after(0) && !fails_after(100) && !antler_space_exhausted());
	return 0;
}
