// SPDX-License-Identifier: GPL-2.0-only

#include "antler_commands.h"

#include <string.h>

#include "MFSCommunication.h"
#include "datapack.h"
#include "main.h"

#include "antler_array.h"
#include "antler_notes.h"

// How long a command waits for an absent chunkserver.
enum { KEEP_SECONDS = 24 * 60 * 60 };
// How often a chunkserver that has scanned its disks gets an orphan. For up to a second after it reports the end of the
// scan, it still creates no chunk (hdd_check_folders in hddspacemgr.c).
enum { MAX_RETRIES = 2 };
enum { PACKET_HEADER = 8 };

// A command in the notes, format version 1.
struct command_record {
	uint32_t since; // Unix time
	uint16_t server; // its persistent ID
	uint8_t unused[2];
	uint8_t packet[PACKET_HEADER + 28]; // as sent, padded
};

_Static_assert(sizeof(struct command_record) == ANTLER_COMMAND_SIZE, "format version 1");

struct entry {
	struct antler_command command;
	uint32_t since;
	uint16_t server;
	enum { STAGED, SENT, ORPHAN } state;
	int retries;
};

static ANTLER_ARRAY(struct entry) entries;

// FOR_EACH visits all entries backwards, so the body may remove the current one.
#define FOR_EACH(e) for (struct entry *e = entries.count ? entries.items + entries.count - 1 : NULL; e; e = e == entries.items ? NULL : e - 1)

void antler_commands_stage(uint16_t server, struct antler_command command)
{
	*ANTLER_EXTEND(entries, 1) = (struct entry){.command = command, .since = main_time(), .server = server, .state = STAGED};
	antler_notes_changed = true;
}

void antler_commands_confirm(uint64_t chunk)
{
	FOR_EACH(e)
		if (e->state == STAGED && e->command.chunk == chunk)
			e->state = SENT;
}

void antler_commands_supersede(uint64_t chunk)
{
	FOR_EACH(e)
		if (e->state != STAGED && (chunk == ANTLER_ALL_CHUNKS || e->command.chunk == chunk)) {
			ANTLER_REMOVE(entries, e);
			antler_notes_changed = true;
		}
}

// reduce cuts a command that mfsmaster has given up to the part that is still needed, and reports whether there is any.
// The raised version stays in the metadata. But no file has the new chunk, and a failed truncate must not cut the data.
static bool reduce(struct antler_command *command)
{
	if (command->type == MATOCS_TRUNCATE)
		command->type = MATOCS_SET_VERSION;
	return command->type == MATOCS_SET_VERSION;
}

void antler_commands_abandon(uint64_t chunk)
{
	FOR_EACH(e)
		if (e->state == SENT && e->command.chunk == chunk && !reduce(&e->command))
			ANTLER_REMOVE(entries, e);
}

void antler_commands_answered(uint16_t server, uint64_t chunk)
{
	FOR_EACH(e)
		if (e->state == SENT && e->server == server && e->command.chunk == chunk)
			ANTLER_REMOVE(entries, e);
}

void antler_commands_disconnected(uint16_t server)
{
	FOR_EACH(e)
		if (e->state == SENT && e->server == server && reduce(&e->command))
			e->state = ORPHAN;
}

const struct antler_command *antler_commands_next_orphan(uint16_t server, size_t *cursor)
{
	while (*cursor < entries.count) {
		const struct entry *e = &entries.items[(*cursor)++];

		if (e->state == ORPHAN && e->server == server)
			return &e->command;
	}
	return NULL;
}

void antler_commands_repeated(uint16_t server, uint64_t chunk, uint8_t status)
{
	// After any other status, the chunkserver may still be scanning its disks.
	bool done = status == MFS_STATUS_OK || status == MFS_ERROR_WRONGVERSION || status == MFS_ERROR_CHUNKEXIST;

	FOR_EACH(e)
		if (e->state == ORPHAN && e->server == server && e->command.chunk == chunk && (done || e->retries >= MAX_RETRIES))
			ANTLER_REMOVE(entries, e);
}

void antler_commands_count_retry(uint16_t server)
{
	FOR_EACH(e)
		if (e->state == ORPHAN && e->server == server)
			e->retries++;
}

static bool duplicates(uint32_t type)
{
	return type == MATOCS_DUPLICATE || type == MATOCS_DUPTRUNC;
}

// pack writes a command as a packet; see MFSCommunication.h.
static void pack(uint8_t *packet, const struct antler_command *c)
{
	uint8_t *body = packet + PACKET_HEADER, *at = body;

	put64bit(&at, c->chunk);
	if (c->type == MATOCS_TRUNCATE)
		put32bit(&at, c->length);
	put32bit(&at, c->version);
	if (duplicates(c->type))
		put64bit(&at, c->old_chunk);
	if (c->type != MATOCS_CREATE)
		put32bit(&at, c->old_version);
	if (c->type == MATOCS_DUPTRUNC)
		put32bit(&at, c->length);
	put32bit(&packet, c->type);
	put32bit(&packet, at - body);
}

static struct antler_command unpack(const uint8_t *packet)
{
	const uint8_t *at = packet + PACKET_HEADER;
	struct antler_command c = {.type = get32bit(&packet)};

	c.chunk = get64bit(&at);
	if (c.type == MATOCS_TRUNCATE)
		c.length = get32bit(&at);
	c.version = get32bit(&at);
	if (duplicates(c.type))
		c.old_chunk = get64bit(&at);
	if (c.type != MATOCS_CREATE)
		c.old_version = get32bit(&at);
	if (c.type == MATOCS_DUPTRUNC)
		c.length = get32bit(&at);
	return c;
}

struct antler_bytes antler_commands_encode(void)
{
	static ANTLER_ARRAY(struct command_record) records;
	int64_t now = main_time();

	FOR_EACH(e)
		if (e->state == STAGED || now - e->since > KEEP_SECONDS)
			ANTLER_REMOVE(entries, e);
	records.count = 0;
	for (size_t i = 0; i < entries.count; i++) {
		struct command_record record = {.since = entries.items[i].since, .server = entries.items[i].server};

		pack(record.packet, &entries.items[i].command);
		*ANTLER_EXTEND(records, 1) = record;
	}
	return (struct antler_bytes){(const uint8_t *)records.items, records.count * ANTLER_COMMAND_SIZE};
}

void antler_commands_inherit(struct antler_bytes records)
{
	for (size_t at = 0; at + ANTLER_COMMAND_SIZE <= records.size; at += ANTLER_COMMAND_SIZE) {
		struct command_record record;

		memcpy(&record, records.data + at, sizeof record);
		*ANTLER_EXTEND(entries, 1) = (struct entry){.command = unpack(record.packet), .since = record.since, .server = record.server, .state = ORPHAN};
	}
}
