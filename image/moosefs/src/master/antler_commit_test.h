// SPDX-License-Identifier: GPL-2.0-only

// The part of mfsmaster that the tests of group commit and the notes run against.
#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "MFSCommunication.h"
#include "cfg.h"
#include "datacachemgr.h"
#include "filesystem.h"
#include "main.h"
#include "matocsserv.h"
#include "metadata.h"
#include "sessions.h"

#include "antler_commit.h"
#include "antler_locks.h"
#include "antler_notes.h"
#include "antler_repeat.h"

static uint32_t clock_now = 1700000000;
static uint64_t next_version = 1;
static void (*end_iteration)(void), (*keep_alive)(void);

// trace has the effects since the last call of expect.
static char trace[1 << 16];

static inline void record(const char *format, ...)
{
	size_t used = strlen(trace);
	va_list args;

	va_start(args, format);
	vsnprintf(trace + used, sizeof trace - used, format, args);
	va_end(args);
}

#define expect(want) expect_at(__LINE__, want)

static inline void expect_at(int line, const char *want)
{
	if (strcmp(trace, want) != 0) {
		fprintf(stderr, "line %d: got \"%s\", want \"%s\"\n", line, trace, want);
		abort();
	}
	trace[0] = 0;
}

// change logs a change at the current time.
static inline void change(const char *format, ...)
{
	static char text[8192];
	int used = snprintf(text, sizeof text, "%" PRIu32 "|", clock_now);
	va_list args;

	va_start(args, format);
	vsnprintf(text + used, sizeof text - used, format, args);
	va_end(args);
	assert(antler_commit_line(next_version++, text));
}

// run_master runs a function as a new master in the working directory, and returns its exit status.
static inline int run_master(void (*body)(void))
{
	int status;

	if (fork() == 0) {
		antler_commit_init();
		body();
		_exit(0);
	}
	assert(wait(&status) > 0 && WIFEXITED(status));
	return WEXITSTATUS(status);
}

static inline void empty_directory(bool journal)
{
	assert(system("rm -f changelog.*") == 0);
	assert(!journal || system("head -c 262144 /dev/zero > changelog.journal") == 0);
}

// A session's data is its ID.
#define SESSION(id) ((void *)(uintptr_t)(id))
enum { READ_ONLY_SESSION = 99 };

uint32_t sessions_get_id(void *sesdata) { return (uintptr_t)sesdata; }
uint32_t sessions_get_sesflags(void *sesdata) { return sesdata == SESSION(READ_ONLY_SESSION) ? SESFLAG_READONLY : 0; }
uint8_t cfg_getuint8(const char *name, const uint8_t fallback) { return strcmp(name, "CHANGELOG_SAVE_MODE") == 0 ? 2 : fallback; }
uint32_t main_time(void) { return clock_now; }
uint64_t meta_version(void) { return next_version; }
void matoclserv_send_queued(void) { record("send;"); }
void matocsserv_send_queued(void) {}
void matomlserv_send_queued(void) {}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wunused-parameter"

uint32_t sessions_get_disables(void *sesdata) { return 0; }
void dcm_modify(uint32_t inode, uint32_t session) {}
void main_eachloop_register_fname(void (*function)(void), const char *name) { end_iteration = function; }
void main_keepalive_register_fname(void (*function)(void), const char *name) { keep_alive = function; }
void matocsserv_disconnect(void *connection) { record("disconnect;"); }

uint8_t fs_writeend(uint32_t inode, uint64_t length, uint64_t chunk, uint8_t flags, uint8_t *changed)
{
	record("unlock %" PRIu64 ";", chunk);
	change("UNLOCK(%" PRIu64 ")", chunk);
	return MFS_STATUS_OK;
}

uint8_t *matocsserv_create_packet(struct matocsserventry *connection, uint32_t type, uint32_t size)
{
	static uint8_t body[32];

	assert(type == MATOCS_MASTER_ACK && size <= sizeof body);
	record("ack;");
	return body;
}

int matocsserv_send_createchunk(void *e, uint64_t chunk, uint8_t ecid, uint32_t version)
{
	record("create %" PRIu64 "/%u;", chunk, version);
	return 0;
}

int matocsserv_send_setchunkversion(void *e, uint64_t chunk, uint8_t ecid, uint32_t version, uint32_t old_version)
{
	record("version %" PRIu64 "/%u from %u;", chunk, version, old_version);
	return 0;
}

int matocsserv_send_truncatechunk(void *e, uint64_t chunk, uint8_t ecid, uint32_t length, uint32_t version, uint32_t old_version)
{
	record("truncate %" PRIu64 "/%u from %u to %u;", chunk, version, old_version, length);
	return 0;
}

int matocsserv_send_duplicatechunk(void *e, uint64_t chunk, uint8_t ecid, uint32_t version, uint64_t old, uint8_t old_ecid, uint32_t old_version)
{
	record("duplicate %" PRIu64 "/%u from %" PRIu64 "/%u;", chunk, version, old, old_version);
	return 0;
}

int matocsserv_send_duptruncchunk(void *e, uint64_t chunk, uint8_t ecid, uint32_t version, uint64_t old, uint8_t old_ecid, uint32_t old_version, uint32_t length)
{
	record("duptrunc %" PRIu64 "/%u from %" PRIu64 "/%u to %u;", chunk, version, old, old_version, length);
	return 0;
}

#pragma GCC diagnostic pop
