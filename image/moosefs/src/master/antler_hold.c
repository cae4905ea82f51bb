// SPDX-License-Identifier: GPL-2.0-only

#include "antler_hold.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/queue.h>

#include "MFSCommunication.h"
#include "cfg.h"
#include "chunks.h"
#include "clocks.h"
#include "csdb.h"
#include "datapack.h"
#include "main.h"
#include "massert.h"
#include "matocsserv.h"

// From matocsserv.c and matoclserv.c.
void matocsserv_calculate_space(void);
void matocsserv_recalculate_server_counters(void);
void matoclserv_gotpacket(struct matoclserventry *client, uint32_t type, const uint8_t *data, uint32_t length);

// The pause between reruns, in seconds for each held request. A run can send a packet to every chunkserver, and too
// many of those would delay the registration that the requests wait for.
static const double RERUN_INTERVAL = 0.002;

struct request {
	STAILQ_ENTRY(request) link;
	struct matoclserventry *client;
	uint32_t type, length;
	uint8_t data[];
};

STAILQ_HEAD(queue, request);

static struct queue held = STAILQ_HEAD_INITIALIZER(held);
// A copy of the request that ran last, in case it fails.
static struct request *running;

static double wait_ends;
// The file with the number of chunkservers to wait for, or NULL once they are there.
static char *count_file;

static bool starting(void)
{
	return monotonic_seconds() < wait_ends;
}

// Reports whether the master is about to learn of more chunks.
static bool chunks_expected(void)
{
	return (chunk_counters_in_progress() & CHUNKSERVERS_CONNECTING) || (starting() && !csdb_have_all_servers());
}

// Returns how many chunkservers can take chunks. One that has just started reports no space until it has scanned its
// disks. This also adds up the space, which the master does only once a second: until then it refuses the writes of
// every user but root.
static uint32_t usable_chunkservers(void)
{
	matocsserv_calculate_space();
	matocsserv_recalculate_server_counters();
	return matocsserv_servers_count();
}

// Reports whether chunks may be changed. A count that cannot be read is never reached.
static bool admitted(void)
{
	if (!count_file || !starting())
		return true;

	FILE *file = fopen(count_file, "re");
	uint32_t wanted;

	if (!file)
		return false;
	if (fscanf(file, "%" SCNu32, &wanted) == 1 && usable_chunkservers() >= wanted) {
		free(count_file);
		count_file = NULL;
	}
	fclose(file);
	return !count_file;
}

static bool changes_chunks(uint32_t type)
{
	return type == CLTOMA_FUSE_WRITE_CHUNK || type == CLTOMA_FUSE_TRUNCATE || type == CLTOMA_FUSE_REPAIR;
}

static bool hold_running(void)
{
	STAILQ_INSERT_TAIL(&held, running, link);
	running = NULL;
	return true;
}

bool antler_hold_request(struct matoclserventry *client, uint32_t type, const uint8_t *data, uint32_t length)
{
	free(running);
	running = NULL;
	if (!(changes_chunks(type) || type == CLTOMA_FUSE_READ_CHUNK) || length < sizeof(uint32_t) || !starting())
		return false;

	running = malloc(sizeof(*running) + length);
	passert(running);
	*running = (struct request){ .client = client, .type = type, .length = length };
	memcpy(running->data, data, length);
	return changes_chunks(type) && !admitted() && hold_running();
}

bool antler_hold_failed(struct matoclserventry *client, uint32_t msgid, uint8_t status)
{
	if (status != MFS_ERROR_EAGAIN && status != MFS_ERROR_CSNOTPRESENT && status != MFS_ERROR_NOCHUNKSERVERS)
		return false;
	// A request that has waited for a chunk's lock runs again without passing antler_hold_request.
	if (!running || running->client != client)
		return false;

	const uint8_t *data = running->data;

	return get32bit(&data) == msgid && chunks_expected() && hold_running();
}

uint8_t antler_hold_missing_chunk(uint64_t chunkid)
{
	if (!chunks_expected())
		return MFS_STATUS_OK;
	matocsserv_broadcast_regfirst_chunk(chunkid);
	return MFS_ERROR_EAGAIN;
}

void antler_hold_drop(struct matoclserventry *client)
{
	struct queue all = STAILQ_HEAD_INITIALIZER(all);

	free(running);
	running = NULL;
	STAILQ_CONCAT(&all, &held);
	for (struct request *request; (request = STAILQ_FIRST(&all));) {
		STAILQ_REMOVE_HEAD(&all, link);
		if (request->client == client)
			free(request);
		else
			STAILQ_INSERT_TAIL(&held, request, link);
	}
}

// Runs the held requests again, which may hold them again.
static void rerun(void)
{
	static double due;
	unsigned count = 0;
	struct queue all = STAILQ_HEAD_INITIALIZER(all);

	if (STAILQ_EMPTY(&held) || monotonic_seconds() < due)
		return;
	STAILQ_CONCAT(&all, &held);
	for (struct request *request; (request = STAILQ_FIRST(&all));) {
		STAILQ_REMOVE_HEAD(&all, link);
		matoclserv_gotpacket(request->client, request->type, request->data, request->length);
		free(request);
		count++;
	}
	due = monotonic_seconds() + count * RERUN_INTERVAL;
}

void antler_hold_init(void)
{
	wait_ends = monotonic_seconds() + cfg_getuint32("ANTLER_CHUNKSERVER_WAIT_MS", 10000) / 1000.0;
	if (cfg_isdefined("ANTLER_CHUNKSERVER_COUNT_FILE"))
		count_file = cfg_getstr("ANTLER_CHUNKSERVER_COUNT_FILE", "");
	main_eachloop_register(rerun);
}
