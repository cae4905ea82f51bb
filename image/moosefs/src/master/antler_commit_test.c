// SPDX-License-Identifier: GPL-2.0-only

// Tests the order of writes, flushes and sends.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include "antler_commit_test.h"

#include <errno.h>

// failing names the call that fails.
static const char *failing = "";

static bool traced(const char *call, int fd)
{
	char link[32], path[4096] = "";

	snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	assert(readlink(link, path, sizeof path - 1) > 0);
	record("%s %s;", call, strstr(path, "changelog.") + strlen("changelog."));
	errno = EIO;
	return strcmp(call, failing) != 0;
}

#define write(fd, data, size) (traced("write", fd) ? write(fd, data, size) : -1)
#define pwrite(fd, data, size, at) (traced("pwrite", fd) ? pwrite(fd, data, size, at) : -1)
#define fsync(fd) (traced("fsync", fd) ? 0 : -1)
#include "antler_disk.c"
#include "antler_journal.c"

#define UNJOURNALED "pwrite journal;write 0.mfs;fsync 0.mfs;"
#define JOURNALED "pwrite journal;write 0.mfs;"

// serve is an iteration of the main loop with one change and its reply.
static void serve(void)
{
	change("IDLE()");
	assert(!antler_commit_may_send());
	end_iteration();
}

static void two_iterations_share_a_commit(void)
{
	assert(antler_commit_may_send());
	serve();
	expect("");
	serve();
	expect(UNJOURNALED "send;");
	assert(antler_commit_may_send());
	end_iteration();
	expect("");

	serve();
	end_iteration();
	expect(JOURNALED "send;");

	serve();
	keep_alive();
	expect(JOURNALED "send;");
}

static void rotation_flushes_the_changelog(void)
{
	change("IDLE()");
	antler_commit();
	expect(UNJOURNALED);
	serve();
	antler_commit_rotate();
	expect(JOURNALED "fsync 0.mfs;");
	assert(rename("changelog.0.mfs", "changelog.1.mfs") == 0);
	end_iteration();
	expect("send;");

	// A journal is never replayed onto an empty changelog.
	change("IDLE()");
	antler_commit();
	expect("write 0.mfs;fsync 0.mfs;");
}

static void no_block_is_reused_before_a_flush(void)
{
	change("IDLE()");
	antler_commit();
	expect(UNJOURNALED);
	for (int i = 0; i <= 2 * BLOCKS; i++) {
		change("IDLE()");
		antler_commit();
		expect(i && i % BLOCKS == 0 ? "fsync 0.mfs;" JOURNALED : JOURNALED);
	}
	change("IDLE(%*d)", BLOCK_SIZE, 0);
	antler_commit();
	expect("write 0.mfs;fsync 0.mfs;");
}

static void notes_are_flushed_without_a_journal(void)
{
	change("WRITE(2,0,1,0):11");
	antler_commit();
	expect("pwrite notes;write 0.mfs;fsync 0.mfs;");
	antler_locks_granted(SESSION(1), 1, 11, 0);
	assert(!antler_commit_may_send());
	keep_alive();
	expect("pwrite notes;fsync notes;send;");
}

static void overflow_is_flushed_before_its_block(void)
{
	for (int chunk = 1; chunk <= 200; chunk++)
		change("WRITE(2,0,1,0):%d", chunk);
	antler_commit();
	expect("write overflow.0;write overflow.0;fsync overflow.0;" UNJOURNALED);
}

static void serve_once(void)
{
	serve();
	end_iteration();
}

int main(void)
{
	void (*const tests[])(void) = {
		two_iterations_share_a_commit, rotation_flushes_the_changelog, no_block_is_reused_before_a_flush, overflow_is_flushed_before_its_block,
	};
	const char *const calls[] = {"pwrite", "write", "fsync"};

	for (size_t i = 0; i < sizeof tests / sizeof *tests; i++) {
		empty_directory(true);
		assert(run_master(tests[i]) == 0);
	}
	empty_directory(false);
	assert(run_master(notes_are_flushed_without_a_journal) == 0);

	for (size_t i = 0; i < sizeof calls / sizeof *calls; i++) {
		empty_directory(true);
		failing = calls[i];
		assert(run_master(serve_once) == 1);
	}
	failing = "";
	empty_directory(true);
	assert(symlink("missing/file", "changelog.0.mfs") == 0);
	assert(run_master(serve_once) == 1);
	return 0;
}
