// SPDX-License-Identifier: GPL-2.0-only

#ifndef ANTLER_FATAL_H
#define ANTLER_FATAL_H

#include <unistd.h>

#include "mfslog.h"

// antler_fatal logs the failed operation with errno, and exits at once. An orderly exit would save the metadata,
// including changes that were never committed.
static inline _Noreturn void antler_fatal(const char *operation)
{
	mfs_log(MFSLOG_ERRNO_SYSLOG_STDERR, MFSLOG_ERR, "exiting without a reply to pending requests: failed to %s", operation);
	_exit(1);
}

#endif
