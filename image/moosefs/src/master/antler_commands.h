// SPDX-License-Identifier: GPL-2.0-only

// The unanswered commands that prepare a chunk for a write: create, duplicate, truncate, or raise the version.
//
// The changelog records the result before any chunkserver has the command. If the master ends in between, the file has
// a chunk, or a version, that no chunkserver has. So the commands are committed with the line, and antler_repeat.c
// repeats them. A chunkserver rejects a command that it has already executed: the chunk exists, or has another version.
#ifndef ANTLER_COMMANDS_H
#define ANTLER_COMMANDS_H

#include <stdbool.h>

#include "antler_store.h"

// No chunk has the ID 0.
#define ANTLER_ALL_CHUNKS 0

struct antler_command {
	uint32_t type; // MATOCS_CREATE, MATOCS_SET_VERSION, MATOCS_TRUNCATE, MATOCS_DUPLICATE or MATOCS_DUPTRUNC
	uint64_t chunk;
	uint32_t version;
	uint64_t old_chunk;
	uint32_t old_version, length;
};

// antler_commands_stage records a command that mfsmaster has queued for a chunkserver. The changelog line follows; the
// command is noted only if antler_commands_confirm is called for it before the next commit.
void antler_commands_stage(uint16_t server, struct antler_command command);
void antler_commands_confirm(uint64_t chunk);
// antler_commands_supersede drops a chunk's noted commands, because it continues from the copies that mfsmaster knows.
void antler_commands_supersede(uint64_t chunk);
// antler_commands_abandon records that mfsmaster no longer waits for the commands that it sent for a chunk.
void antler_commands_abandon(uint64_t chunk);
// antler_commands_answered drops a command that mfsmaster sent.
void antler_commands_answered(uint16_t server, uint64_t chunk);
// antler_commands_disconnected orphans the commands that mfsmaster sent to a chunkserver.
void antler_commands_disconnected(uint16_t server);

// An orphan is a command of an earlier master or connection, which has to be repeated.

// antler_commands_next_orphan returns a chunkserver's next orphan from *cursor, which starts at 0, or NULL.
const struct antler_command *antler_commands_next_orphan(uint16_t server, size_t *cursor);
// antler_commands_repeated drops an orphan that is done, or that has failed too often.
void antler_commands_repeated(uint16_t server, uint64_t chunk, uint8_t status);
// antler_commands_count_retry records that a chunkserver has to register again for its orphans.
void antler_commands_count_retry(uint16_t server);

struct antler_bytes antler_commands_encode(void);
void antler_commands_inherit(struct antler_bytes records);

#endif
