// SPDX-License-Identifier: GPL-2.0-only

#include "antler_locks.h"

#include <inttypes.h>
#include <string.h>

#include "MFSCommunication.h"
#include "datacachemgr.h"
#include "filesystem.h"
#include "main.h"
#include "sessions.h"

#include "antler_array.h"
#include "antler_commands.h"
#include "antler_notes.h"

// A lock is known for less than LOCKTIMEOUT in chunks.c, 120 s, after which the chunk may have another.
enum { KNOWN_SECONDS = 115 };

// Values of granted_on besides connection serials.
#define INHERITED 0
#define PREPARING UINT64_MAX

// A lock in the notes, format version 1.
struct lock_record {
	uint64_t chunk;
	uint32_t inode, index;
	uint32_t since; // Unix time
	uint32_t session; // that was told, or 0
	uint64_t length; // of the file at that time; only release 1 reads it
};

_Static_assert(sizeof(struct lock_record) == ANTLER_LOCK_SIZE, "format version 1");

struct lock {
	struct lock_record noted;
	uint64_t granted_on; // the connection on which the client was told
	uint32_t wanted_by; // the session that last asked to modify the file, or 0
};

static ANTLER_ARRAY(struct lock) locks;

// session_ended is set until the locks of an ended session have been checked.
static bool session_ended;

static struct lock *find(uint64_t chunk)
{
	for (size_t i = 0; i < locks.count; i++)
		if (locks.items[i].noted.chunk == chunk)
			return &locks.items[i];
	return NULL;
}

void antler_locks_remove(uint64_t chunk)
{
	struct lock *lock = find(chunk);

	antler_commands_abandon(chunk);
	if (lock)
		ANTLER_REMOVE(locks, lock);
}

static void expire(void)
{
	int64_t now = main_time();

	for (size_t i = locks.count; i--;)
		if (now - locks.items[i].noted.since >= KNOWN_SECONDS) {
			antler_locks_remove(locks.items[i].noted.chunk);
			antler_notes_changed = true;
		}
}

void antler_locks_add(uint64_t chunk, uint32_t inode, uint32_t index, uint32_t time)
{
	struct lock *lock;
	uint32_t session = 0;

	expire();
	lock = find(chunk);
	// After an error, the holder requests the chunk again without releasing it, and may still be writing.
	if (lock)
		session = lock->noted.session;
	else
		lock = ANTLER_EXTEND(locks, 1);
	*lock = (struct lock){{.chunk = chunk, .inode = inode, .index = index, .since = time, .session = session}, .granted_on = PREPARING};
}

bool antler_locks_preparing(uint64_t chunk)
{
	const struct lock *lock = find(chunk);

	return lock && lock->granted_on == PREPARING;
}

void antler_locks_end_session(uint32_t session)
{
	for (size_t i = 0; i < locks.count; i++)
		if (locks.items[i].noted.session == session && locks.items[i].granted_on != PREPARING) {
			locks.items[i].noted.session = 0;
			session_ended = true;
		}
}

uint64_t antler_locks_connection(void)
{
	static uint64_t serial;

	return ++serial;
}

void antler_locks_granted(void *sesdata, uint64_t connection, uint64_t chunk, uint64_t length)
{
	struct lock *lock = find(chunk);

	// Once a client may write, a repeated command could make a stale copy look current.
	antler_commands_supersede(chunk);
	if (!lock)
		return;
	lock->noted.session = sessions_get_id(sesdata);
	lock->noted.length = length;
	lock->granted_on = connection;
	antler_notes_changed = true;
}

static bool has_no_writer(const struct lock *lock)
{
	return !lock->noted.session && lock->granted_on != PREPARING;
}

uint64_t antler_locks_to_unlock(void *sesdata, uint64_t chunk)
{
	const struct lock *lock;

	expire();
	lock = find(chunk);
	return !lock || lock->noted.session == sessions_get_id(sesdata) || has_no_writer(lock) ? chunk : ANTLER_NO_CHUNK;
}

// release_wanted unlocks the wanted chunks that have no writer. Each unlock resumes waiting requests, which add and
// remove locks, so the search then starts again.
static void release_wanted(void)
{
	for (size_t i = 0; i < locks.count;) {
		struct lock lock = locks.items[i++];

		if (!lock.wanted_by || !has_no_writer(&lock))
			continue;
		mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_NOTICE, "chunk %016" PRIX64 ": releasing an abandoned lock", lock.noted.chunk);
		antler_locks_remove(lock.noted.chunk);
		dcm_modify(lock.noted.inode, lock.wanted_by);
		fs_writeend(lock.noted.inode, 0, lock.noted.chunk, 0, NULL);
		i = 0;
	}
}

void antler_locks_wanted(void *sesdata, uint64_t connection, uint32_t inode, uint32_t index)
{
	uint32_t session = sessions_get_id(sesdata);

	if (sessions_get_sesflags(sesdata) & SESFLAG_READONLY || sessions_get_disables(sesdata) & DISABLE_WRITE)
		return;
	expire();
	for (size_t i = 0; i < locks.count; i++) {
		struct lock *lock = &locks.items[i];

		if (lock->noted.inode != inode)
			continue;
		lock->wanted_by = session;
		if (lock->noted.session == session && lock->noted.index == index && lock->granted_on < connection)
			lock->noted.session = 0;
	}
	release_wanted();
}

void antler_locks_maintain(void)
{
	if (!session_ended)
		return;
	session_ended = false;
	expire();
	release_wanted();
}

struct antler_bytes antler_locks_encode(void)
{
	static ANTLER_ARRAY(struct lock_record) records;

	expire();
	records.count = 0;
	for (size_t i = 0; i < locks.count; i++)
		*ANTLER_EXTEND(records, 1) = locks.items[i].noted;
	return (struct antler_bytes){(const uint8_t *)records.items, records.count * ANTLER_LOCK_SIZE};
}

void antler_locks_inherit(struct antler_bytes records)
{
	for (size_t at = 0; at + ANTLER_LOCK_SIZE <= records.size; at += ANTLER_LOCK_SIZE) {
		struct lock lock = {.granted_on = INHERITED};

		memcpy(&lock.noted, records.data + at, ANTLER_LOCK_SIZE);
		*ANTLER_EXTEND(locks, 1) = lock;
	}
}
