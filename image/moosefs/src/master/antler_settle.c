// SPDX-License-Identifier: GPL-2.0-only

#include "antler_settle.h"

#include "MFSCommunication.h"
#include "clocks.h"

#include "antler_commit.h"

// A chunkserver reports every second, and mfsmaster drops it after ten without a report (MATOCS_TIMEOUT).
#define STABLE_SECONDS 12.0
// A chunkserver that has also restarted reports no space until it has scanned its disks.
#define COUNT_SECONDS 60.0

static int chunkservers;
static double stable_at, counted_at;

void antler_settle_restart(void)
{
	stable_at = monotonic_seconds() + STABLE_SECONDS;
}

void antler_settle_connected(void)
{
	if (!chunkservers++)
		counted_at = monotonic_seconds() + COUNT_SECONDS;
	antler_settle_restart();
}

void antler_settle_disconnected(void)
{
	chunkservers--;
	antler_settle_restart();
}

uint8_t antler_settle_status(uint8_t status)
{
	if ((status != MFS_ERROR_NOSPACE && status != MFS_ERROR_CHUNKLOST) || monotonic_seconds() >= stable_at)
		return status;
	return status == MFS_ERROR_NOSPACE ? MFS_ERROR_NOCHUNKSERVERS : MFS_ERROR_CSNOTPRESENT;
}

uint8_t antler_settle_write_flags(void)
{
	return antler_commit_enabled() && (!chunkservers || monotonic_seconds() < counted_at) ? CHUNKOPFLAG_CANUSERESERVESPACE : 0;
}
