// SPDX-License-Identifier: GPL-2.0-only

// A standby is an mfsmaster that is launched before its data directory is available. With ANTLER_STANDBY_DIR in its
// environment, it initializes in that directory and waits, under the process name "mfsfollower". A byte on standard
// input starts it: only then does it change to DATA_PATH and take the locks there. At the end of the input it exits.

#ifndef ANTLER_STANDBY_H
#define ANTLER_STANDBY_H

#include <stdbool.h>
#include <sys/types.h>

// antler_standby_fork_writer forks MooseFS's background writer. That happens before the metadata is loaded, so a
// standby's writer returns only after the start, in the data directory. Otherwise it would write the changelog to the
// standby's directory.
pid_t antler_standby_fork_writer(void);

// antler_standby_begin reports whether this process is a standby, and prepares it for waiting.
bool antler_standby_begin(void);

// antler_standby_end consumes the start, and moves this process and the writer to the data directory.
void antler_standby_end(void);

// antler_standby_reset executes the program again, which discards the metadata and leaves a pending start pending.
__attribute__((noreturn)) void antler_standby_reset(void);

// antler_standby_fail logs the failed step with errno, and exits.
__attribute__((noreturn)) void antler_standby_fail(const char *step);

#endif
