// SPDX-License-Identifier: GPL-2.0-only

#include "antler_run.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <unistd.h>

#include "cfg.h"
#include "mfslog.h"

void antler_run_begin(void)
{
	// This descriptor stays open: closing any descriptor of a file releases the process's POSIX locks on it.
	int lock = open(".mfsmaster.lock", O_WRONLY | O_TRUNC);
	uint64_t random[2];
	char id[33];

	// A run without an ID merely has no follower, but the previous ID must be gone.
	if (lock >= 0 && getrandom(random, sizeof random, 0) == sizeof random) {
		snprintf(id, sizeof id, "%016" PRIx64 "%016" PRIx64, random[0], random[1]);
		if (dprintf(lock, "%ld\nrun %s\n", (long)getpid(), id) > 0)
			cfg_use_option("ANTLER_RUN", id);
	}
	if (lock < 0 || fsync(lock) < 0) {
		mfs_log(MFSLOG_ERRNO_SYSLOG_STDERR, MFSLOG_ERR, "cannot record this run in .mfsmaster.lock");
		exit(1);
	}
}
