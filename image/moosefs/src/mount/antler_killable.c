// SPDX-License-Identifier: GPL-2.0-only

#include "antler_killable.h"

#define FUSE_USE_VERSION 34

#include <errno.h>
#include <fuse_lowlevel.h>
#include <inttypes.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lwthread.h"
#include "mfslog.h"

// The watcher polls. FUSE_INTERRUPT comes only for a request's first signal, and needs an idle worker to read it.
enum { POLL_MICROSECONDS = 50 * 1000 };

// Whose requests of an operation may be abandoned.
enum scope { NOBODY, ANTLERD, EVERYONE };

struct request {
	struct request *next;
	uint64_t unique;
	uint32_t thread;
	enum scope scope;
	// The watcher skips a request the first time, so that it reads nothing from /proc while the master answers.
	bool seen;
};

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t arrived = PTHREAD_COND_INITIALIZER;
// The unanswered requests: at most one for each of libfuse's workers.
static struct request *pending;
static int device;

static enum scope scope_of(uint32_t opcode)
{
	switch (opcode) {
	case FUSE_ACCESS:
	case FUSE_GETATTR:
	case FUSE_GETXATTR:
	case FUSE_LISTXATTR:
	case FUSE_LOOKUP:
	case FUSE_OPENDIR:
	case FUSE_READDIR: // mfs_releasedir waits for the handle's lock
	case FUSE_READDIRPLUS:
	case FUSE_READLINK:
	case FUSE_STATFS:
		return EVERYONE;
	case FUSE_LINK:
	case FUSE_MKDIR:
	case FUSE_MKNOD:
	case FUSE_REMOVEXATTR:
	case FUSE_RENAME:
	case FUSE_RENAME2:
	case FUSE_RMDIR:
	case FUSE_SETATTR:
	case FUSE_SETXATTR:
	case FUSE_SYMLINK:
	case FUSE_UNLINK:
		return ANTLERD;
	default:
		return NOBODY;
	}
}

// abandonable reports whether the request's thread is in its scope and has SIGKILL pending. Every thread has that after
// a fatal signal, or after another thread has called exit.
static bool abandonable(const struct request *request)
{
	char text[128];
	uint64_t signals = 0;
	bool in_scope = request->scope == EVERYONE;

	snprintf(text, sizeof text, "/proc/%" PRIu32 "/status", request->thread);

	FILE *status = fopen(text, "re");

	if (!status)
		return false;
	while (fgets(text, sizeof text, status) && sscanf(text, "SigPnd: %" SCNx64, &signals) != 1)
		in_scope |= strcmp(text, "Name:\tantlerd\n") == 0;
	fclose(status);
	return in_scope && (signals & 1 << (SIGKILL - 1));
}

static bool interrupt(const struct request *request)
{
	struct fuse_out_header reply = {.len = sizeof reply, .error = -EINTR, .unique = request->unique};

	return write(device, &reply, sizeof reply) >= 0;
}

static void forget(struct request **link)
{
	struct request *request = *link;

	*link = request->next;
	free(request);
}

static void *watch(void *unused)
{
	for (;; usleep(POLL_MICROSECONDS)) {
		pthread_mutex_lock(&mutex);
		if (!pending)
			pthread_cond_wait(&arrived, &mutex);
		for (struct request **link = &pending; *link;) {
			if ((*link)->seen && abandonable(*link) && interrupt(*link)) {
				forget(link);
				continue;
			}
			(*link)->seen = true;
			link = &(*link)->next;
		}
		pthread_mutex_unlock(&mutex);
	}
	return unused;
}

static ssize_t read_request(int fd, void *buffer, size_t size, void *unused)
{
	const struct fuse_in_header *header = buffer;
	ssize_t n = read(fd, buffer, size);
	struct request *request;

	(void)unused;
	if (n < (ssize_t)sizeof *header || scope_of(header->opcode) == NOBODY || !(request = malloc(sizeof *request)))
		return n;
	pthread_mutex_lock(&mutex);
	*request = (struct request){pending, header->unique, header->pid, scope_of(header->opcode), false};
	pending = request;
	pthread_cond_signal(&arrived);
	pthread_mutex_unlock(&mutex);
	return n;
}

static ssize_t write_reply(int fd, struct iovec *parts, int count, void *unused)
{
	const struct fuse_out_header *header = parts[0].iov_base;
	struct request **link = &pending;

	(void)unused;
	pthread_mutex_lock(&mutex);
	while (*link && (*link)->unique != header->unique)
		link = &(*link)->next;
	if (*link)
		forget(link);
	pthread_mutex_unlock(&mutex);
	return writev(fd, parts, count);
}

void antler_killable_init(struct fuse_session *session)
{
	static const struct fuse_custom_io io = {.read = read_request, .writev = write_reply};
	pthread_t watcher;

	device = fuse_session_fd(session);
	if (lwt_minthread_create(&watcher, 1, watch, NULL) != 0 || fuse_session_custom_io(session, &io, device) != 0)
		mfs_log(MFSLOG_SYSLOG, MFSLOG_WARNING, "cannot watch requests: a killed process will wait for the master");
}
