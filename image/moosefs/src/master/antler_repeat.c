// SPDX-License-Identifier: GPL-2.0-only

#include "antler_repeat.h"

#include <inttypes.h>
#include <string.h>

#include "MFSCommunication.h"
#include "clocks.h"
#include "datapack.h"
#include "matocsserv.h"
#include "mfsstrerr.h"

#include "antler_array.h"
#include "antler_commit.h"
#include "antler_settle.h"

// The longest delay of an acknowledgement. While any chunkserver registers, chunks that lack a copy are not writable.
#define ACK_TIMEOUT 5.0
// The least time between two forced registrations. Clients are writing by then, and need the other chunkservers.
#define REREGISTER_INTERVAL 10.0

struct server {
	void *connection;
	uint16_t id;
	// awaited has the chunks of the repeated commands that are not answered yet.
	ANTLER_ARRAY(uint64_t) awaited;
	// ack is the body of the delayed acknowledgement, or empty. It is sent at ack_deadline at the latest.
	ANTLER_ARRAY(uint8_t) ack;
	double ack_deadline;
	// stale_list is set if a command succeeded after the acknowledgement, so that the chunk list may lack its result.
	bool stale_list;
};

static ANTLER_ARRAY(struct server) servers;

static struct server *find(const void *connection)
{
	for (size_t i = 0; i < servers.count; i++)
		if (servers.items[i].connection == connection)
			return &servers.items[i];
	return NULL;
}

static void send_command(void *connection, const struct antler_command *c)
{
	switch (c->type) {
	case MATOCS_CREATE:
		matocsserv_send_createchunk(connection, c->chunk, 0, c->version);
		break;
	case MATOCS_SET_VERSION:
		matocsserv_send_setchunkversion(connection, c->chunk, 0, c->version, c->old_version);
		break;
	case MATOCS_TRUNCATE:
		matocsserv_send_truncatechunk(connection, c->chunk, 0, c->length, c->version, c->old_version);
		break;
	case MATOCS_DUPLICATE:
		matocsserv_send_duplicatechunk(connection, c->chunk, 0, c->version, c->old_chunk, 0, c->old_version);
		break;
	case MATOCS_DUPTRUNC:
		matocsserv_send_duptruncchunk(connection, c->chunk, 0, c->version, c->old_chunk, 0, c->old_version, c->length);
		break;
	}
}

uint8_t *antler_repeat_register(void *connection, uint16_t id, uint32_t size)
{
	struct server added = {.connection = connection, .id = id, .ack_deadline = monotonic_seconds() + ACK_TIMEOUT};
	const struct antler_command *command;

	if (!antler_commit_enabled() || find(connection))
		return matocsserv_create_packet(connection, MATOCS_MASTER_ACK, size);
	// The server is not in the list yet, so antler_repeat_sent does not note these commands again.
	for (size_t cursor = 0; (command = antler_commands_next_orphan(id, &cursor));) {
		send_command(connection, command);
		*ANTLER_EXTEND(added.awaited, 1) = command->chunk;
	}
	*ANTLER_EXTEND(servers, 1) = added;
	antler_settle_connected();
	if (!added.awaited.count)
		return matocsserv_create_packet(connection, MATOCS_MASTER_ACK, size);
	return ANTLER_EXTEND(servers.items[servers.count - 1].ack, size);
}

void antler_repeat_maintain(void)
{
	for (size_t i = 0; i < servers.count; i++) {
		struct server *s = &servers.items[i];

		if (!s->ack.count || (s->awaited.count && monotonic_seconds() < s->ack_deadline))
			continue;
		memcpy(matocsserv_create_packet(s->connection, MATOCS_MASTER_ACK, s->ack.count), s->ack.items, s->ack.count);
		s->ack.count = 0;
	}
}

void antler_repeat_sent(void *connection, struct antler_command command)
{
	const struct server *s = find(connection);

	if (s)
		antler_commands_stage(s->id, command);
}

// take_result handles the result of a command, and reports whether that was a repeated one.
static bool take_result(struct server *s, uint64_t chunk, uint8_t status)
{
	for (size_t i = 0; i < s->awaited.count; i++) {
		if (s->awaited.items[i] != chunk)
			continue;
		ANTLER_REMOVE(s->awaited, &s->awaited.items[i]);
		s->stale_list |= !s->ack.count && status == MFS_STATUS_OK;
		mfs_log(MFSLOG_SYSLOG_STDERR, MFSLOG_NOTICE, "chunk %016" PRIX64 ": repeated a command to chunkserver %u: %s", chunk, s->id, mfsstrerr(status));
		antler_commands_repeated(s->id, chunk, status);
		return true;
	}
	antler_commands_answered(s->id, chunk);
	return false;
}

// take_report makes a chunkserver register again if it has scanned its disks, and its chunk list lacks the result of an
// orphan.
static void take_report(const struct server *s, bool scanning)
{
	static double not_before;
	bool incomplete = s->stale_list || antler_commands_next_orphan(s->id, &(size_t){0});

	if (scanning || incomplete)
		antler_settle_restart();
	if (scanning || !incomplete || s->awaited.count || monotonic_seconds() < not_before)
		return;
	not_before = monotonic_seconds() + REREGISTER_INTERVAL;
	antler_commands_count_retry(s->id);
	matocsserv_disconnect(s->connection);
}

bool antler_repeat_received(void *connection, uint32_t type, const uint8_t *data, uint32_t size)
{
	struct server *s = find(connection);

	if (!s)
		return false;
	switch (type) {
	case CSTOMA_CREATE:
	case CSTOMA_SET_VERSION:
	case CSTOMA_TRUNCATE:
	case CSTOMA_DUPLICATE:
	case CSTOMA_DUPTRUNC:
		// chunk:64 status:8
		if (size == 9) {
			uint64_t chunk = get64bit(&data);

			return take_result(s, chunk, *data);
		}
		break;
	case CSTOMA_CURRENT_LOAD:
		// load:32 state:8 scanning:8
		if (size >= 6)
			take_report(s, data[5]);
		break;
	}
	return false;
}

void antler_repeat_disconnected(void *connection)
{
	struct server *s = find(connection);

	if (!s)
		return;
	antler_commands_disconnected(s->id);
	antler_settle_disconnected();
	free(s->awaited.items);
	free(s->ack.items);
	ANTLER_REMOVE(servers, s);
}
