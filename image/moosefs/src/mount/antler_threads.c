// SPDX-License-Identifier: GPL-2.0-only

#include "antler_threads.h"

#include <errno.h>

#define FUSE_USE_VERSION 312
#include <fuse_lowlevel.h>

// Threads start on demand.
enum { MAX_THREADS = 64 };

int antler_threads_serve(struct fuse_session *session, int clone_fd)
{
	struct fuse_loop_config *config = fuse_loop_cfg_create();

	if (!config)
		return -ENOMEM;
	fuse_loop_cfg_set_clone_fd(config, clone_fd);
	fuse_loop_cfg_set_max_threads(config, MAX_THREADS);

	int result = fuse_session_loop_mt(session, config);

	fuse_loop_cfg_destroy(config);
	return result;
}
