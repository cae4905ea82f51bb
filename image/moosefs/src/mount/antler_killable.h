// SPDX-License-Identifier: GPL-2.0-only

// Lets a killed process exit while its request waits for the master.
//
// Once the mount has read a request, the kernel waits for the reply even after SIGKILL (request_wait_answer in
// fs/fuse/dev.c). An exiting antlerd would keep its ports and locks until the master answers, and the master needs the
// next antlerd for that. So the mount replies EINTR. The request still runs to its end, and the kernel rejects the second
// reply with ENOENT, which libfuse expects of an interrupted request.
//
// This covers every process's reads of metadata, but only antlerd's changes: an application may rely on a dead process
// changing nothing more. It never covers open files. The mount must see the process in its /proc.
#ifndef ANTLER_KILLABLE_H
#define ANTLER_KILLABLE_H

struct fuse_session;

// Starts watching the requests of a mounted session, which must not use clone_fd. Call it before the session's loop.
void antler_killable_init(struct fuse_session *session);

#endif
