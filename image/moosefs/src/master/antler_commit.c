// SPDX-License-Identifier: GPL-2.0-only

#include "antler_commit.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cfg.h"
#include "clocks.h"
#include "main.h"
#include "metadata.h"

#include "antler_array.h"
#include "antler_lease.h"
#include "antler_notes.h"
#include "antler_store.h"

// store is set once it is open.
static const struct antler_store *store;

// lines are the uncommitted changes, of which the first has first_version.
static ANTLER_ARRAY(uint8_t) lines;
static uint64_t first_version;

// held is set while packets wait for a commit. deferred is set if that commit has already waited for one iteration.
static bool held, deferred;

static uint64_t average_microseconds;

uint64_t antler_commit_microseconds(void)
{
	return average_microseconds;
}

bool antler_commit_enabled(void)
{
	enum { UNKNOWN = -1, SAVE_MODE_SYNC = 2 };
	static int mode = UNKNOWN;

	if (mode == UNKNOWN)
		mode = cfg_getuint8("CHANGELOG_SAVE_MODE", 0);
	return mode == SAVE_MODE_SYNC;
}

static void append(const char *text)
{
	size_t size = strlen(text);

	memcpy(ANTLER_EXTEND(lines, size), text, size);
}

bool antler_commit_line(uint64_t version, const char *change)
{
	char prefix[32];

	if (!antler_commit_enabled())
		return false;
	if (!lines.count)
		first_version = version;
	snprintf(prefix, sizeof prefix, "%" PRIu64 ": ", version);
	append(prefix);
	append(change);
	append("\n");
	antler_notes_apply(change);
	return true;
}

bool antler_commit_due(void)
{
	return lines.count || antler_notes_changed;
}

// committed_version returns the version of the first uncommitted change.
static uint64_t committed_version(void)
{
	return lines.count ? first_version : meta_version();
}

void antler_commit(void)
{
	if (!store || !antler_commit_due())
		return;

	uint64_t began = monotonic_useconds();

	store->commit(&(struct antler_batch){
		.first_version = committed_version(),
		.lines = {lines.items, lines.count},
		.notes = antler_notes_encode(),
	});
	average_microseconds = (3 * average_microseconds + monotonic_useconds() - began) / 4;
	lines.count = 0;
	antler_notes_changed = deferred = false;
}

bool antler_commit_rotate(void)
{
	antler_commit();
	return !store || store->rotate(meta_version());
}

bool antler_commit_may_send(void)
{
	if (antler_commit_due()) {
		held = true;
		return false;
	}
	antler_lease_wait();
	return true;
}

static void commit_and_send(void)
{
	antler_commit();
	// This also stops the timers of an idle master.
	antler_lease_wait();
	if (!held)
		return;
	held = false;
	matocsserv_send_queued();
	matoclserv_send_queued();
	matomlserv_send_queued();
}

// end_iteration commits in every second iteration of the main loop, so that requests that arrived during the first share
// the commit. The second does not sleep, because a connection with a held packet is polled for writing.
static void end_iteration(void)
{
	antler_notes_maintain();
	if (antler_commit_due() && !deferred)
		deferred = true;
	else
		commit_and_send();
}

int antler_commit_init(void)
{
	antler_lease_init();
	if (antler_commit_enabled()) {
		store = getenv(ANTLER_COMMIT_SOCKET) ? &antler_raft_store : &antler_journal_store;
		antler_notes_inherit(store->open(committed_version()));
	}
	main_eachloop_register(end_iteration);
	// During a long operation, mfsmaster sends keepalives without returning to the main loop.
	main_keepalive_register(commit_and_send);
	return 0;
}
