// SPDX-License-Identifier: GPL-2.0-only

#include "antler_lease.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>

#include "antler_fatal.h"

// Each file holds one decimal number of this length, and is overwritten in place.
enum { DIGITS = 20 };
enum { POLL_NANOSECONDS = 2 * 1000 * 1000 };

static const char *expiry_file, *epoch_file;

// epoch is the epoch that this master serves, or 0 before its first valid lease.
static uint64_t epoch;

static const char *map(const char *path, const char *suffix)
{
	char name[PATH_MAX];
	void *content = MAP_FAILED;
	int fd;

	snprintf(name, sizeof name, "%s%s", path, suffix);
	errno = ENODATA;
	fd = open(name, O_RDONLY | O_CLOEXEC);
	if (fd >= 0 && lseek(fd, 0, SEEK_END) >= DIGITS)
		content = mmap(NULL, DIGITS, PROT_READ, MAP_SHARED, fd, 0);
	if (content == MAP_FAILED)
		antler_fatal("read the lease files that ANTLER_LEASE names");
	close(fd);
	return content;
}

void antler_lease_init(void)
{
	const char *path = getenv("ANTLER_LEASE");

	if (!path)
		return;
	expiry_file = map(path, "");
	epoch_file = map(path, ".epoch");
}

static uint64_t parse(const volatile char *digits)
{
	uint64_t n = 0;

	for (int i = 0; i < DIGITS; i++)
		n = 10 * n + (digits[i] - '0');
	atomic_thread_fence(memory_order_acquire);
	return n;
}

// load repeats the read until no write overlaps it.
static uint64_t load(const char *file)
{
	uint64_t n;

	do
		n = parse(file);
	while (n != parse(file));
	return n;
}

// since_boot includes the time for which the machine was suspended, as the Raft leader's clock does.
static uint64_t since_boot(void)
{
	struct timespec now;

	clock_gettime(CLOCK_BOOTTIME, &now);
	return now.tv_sec * UINT64_C(1000000000) + now.tv_nsec;
}

static bool valid(void)
{
	// Read in the opposite order of the writes, so that a later epoch's expiry never passes for this epoch's.
	uint64_t expiry = load(expiry_file);
	uint64_t current = load(epoch_file);

	if (epoch && current != epoch) {
		mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_ERR, "exiting: this master served epoch %" PRIu64 ", and the lease is for epoch %" PRIu64, epoch, current);
		_exit(1);
	}
	if (since_boot() >= expiry)
		return false;
	epoch = current;
	return true;
}

void antler_lease_wait(void)
{
	uint64_t paused_at;

	if (!expiry_file || valid())
		return;
	paused_at = since_boot();
	mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_WARNING, "the lease has expired: pausing until it is renewed");
	while (!valid())
		nanosleep(&(struct timespec){.tv_nsec = POLL_NANOSECONDS}, NULL);
	mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_NOTICE, "the lease was renewed: resuming after %" PRIu64 " ms", (since_boot() - paused_at) / 1000000);
}
