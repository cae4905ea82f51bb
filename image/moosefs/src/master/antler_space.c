// SPDX-License-Identifier: GPL-2.0-only

#include "antler_space.h"

#include <stdint.h>
#include <stdio.h>

#include "MFSCommunication.h"
#include "chunks.h"
#include "clocks.h"
#include "matocsserv.h"

#define WAIT_SECONDS 12.0

static bool registering(void)
{
	return chunk_counters_in_progress() & CHUNKSERVERS_CONNECTING;
}

bool antler_space_timed_out(bool room)
{
	// The number of chunkservers that have had no room since the wait began, or 0.
	static uint16_t full;
	static double wait_ends;
	uint16_t full_now = room || registering() ? 0 : matocsserv_servers_count();

	if (full != full_now) {
		full = full_now;
		wait_ends = monotonic_seconds() + WAIT_SECONDS;
	}
	return full > 0 && monotonic_seconds() >= wait_ends;
}

bool antler_space_exhausted(void)
{
	uint64_t total, available, unused;

	matocsserv_getspace(&total, &available, &unused);
	return total > 0 && unused == 0 && !registering();
}
