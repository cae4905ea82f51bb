// SPDX-License-Identifier: GPL-2.0-only

#ifndef ANTLER_THREADS_H
#define ANTLER_THREADS_H

struct fuse_session;

// Replaces fuse_session_loop_mt, with a higher limit of threads.
int antler_threads_serve(struct fuse_session *session, int clone_fd);

#endif
