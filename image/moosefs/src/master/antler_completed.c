// SPDX-License-Identifier: GPL-2.0-only

#include "antler_completed.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "datapack.h"
#include "massert.h"
#include "sessions.h"

static const uint32_t FORMAT = 0xA1000000;

enum field { THREAD = 1, NUMBER_HIGH, NUMBER_LOW, INODE, SESSION, FIELDS };

// Sorted by session and thread. A mount reuses the ids of its threads, so insertions are rare.
static struct antler_completed *entries;
static size_t count, capacity;

// Returns the index of the first entry that is not before the given thread.
static size_t position(uint32_t session, uint32_t thread)
{
	size_t low = 0, high = count;

	while (low < high) {
		size_t middle = (low + high) / 2;

		if (entries[middle].session < session || (entries[middle].session == session && entries[middle].thread < thread))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

const struct antler_completed *antler_completed_find(uint32_t session, uint32_t thread)
{
	size_t i = position(session, thread);

	return i < count && entries[i].session == session && entries[i].thread == thread ? &entries[i] : NULL;
}

static void record(struct antler_completed request)
{
	// An image omits closed sessions, and nothing would remove their entries.
	if (!sessions_find_session(request.session))
		return;

	size_t i = position(request.session, request.thread);

	if (!antler_completed_find(request.session, request.thread)) {
		if (count == capacity) {
			capacity = capacity ? 2 * capacity : 64;
			entries = realloc(entries, capacity * sizeof(*entries));
			passert(entries);
		}
		memmove(entries + i + 1, entries + i, (count++ - i) * sizeof(*entries));
	}
	entries[i] = request;
}

void antler_completed_forget(uint32_t session)
{
	size_t kept = 0;

	for (size_t i = 0; i < count; i++)
		if (entries[i].session != session)
			entries[kept++] = entries[i];
	count = kept;
}

// A line is "TIME|NAME(ARGUMENTS)" or "TIME|NAME(ARGUMENTS):RESULTS". Parentheses in names and values are escaped, so
// no file name can pose as a request.
void antler_completed_replay(const char *line)
{
	const char *open = strchr(line, '('), *close = strrchr(line, ')');
	const char *suffix = open && close ? strchr(close, ' ') : NULL;
	struct antler_completed request;

	if (!suffix || sscanf(suffix, " @%8" SCNx32 ".%8" SCNx32 ".%16" SCNx64, &request.session, &request.thread, &request.number) != 3)
		return;
	// LINK has no result. Its inode is the first argument.
	request.inode = strtoul(close[1] == ':' ? close + 2 : open + 1, NULL, 10);
	record(request);
}

uint32_t antler_completed_log(char *line, uint32_t length, size_t size, struct antler_completed request)
{
	char suffix[40];
	size_t added = snprintf(suffix, sizeof(suffix), " @%" PRIX32 ".%" PRIX32 ".%" PRIX64, request.session, request.thread, request.number);

	if (length + added >= size)
		return length;
	memcpy(line + length, suffix, added + 1);
	// The live master takes the same path as a replay, so their tables cannot differ.
	antler_completed_replay(line);
	return length + added;
}

bool antler_completed_store(bio *image)
{
	for (size_t i = 0; i < count; i++) {
		const uint32_t values[FIELDS] = {
			[THREAD] = entries[i].thread, [NUMBER_HIGH] = entries[i].number >> 32, [NUMBER_LOW] = entries[i].number,
			[INODE] = entries[i].inode, [SESSION] = entries[i].session,
		};
		uint8_t records[8 * FIELDS], *end = records;

		for (enum field field = THREAD; field < FIELDS; field++) {
			if (values[field]) {
				put32bit(&end, FORMAT + field);
				put32bit(&end, values[field]);
			}
		}
		if (bio_write(image, records, end - records) != end - records)
			return false;
	}
	return true;
}

void antler_completed_load(uint32_t key, uint32_t value)
{
	static uint32_t values[FIELDS];

	if (key < FORMAT + THREAD || key > FORMAT + SESSION)
		return;
	values[key - FORMAT] = value;
	if (key != FORMAT + SESSION)
		return;
	record((struct antler_completed){
		.session = values[SESSION], .thread = values[THREAD],
		.number = (uint64_t)values[NUMBER_HIGH] << 32 | values[NUMBER_LOW], .inode = values[INODE],
	});
	memset(values, 0, sizeof(values));
}
