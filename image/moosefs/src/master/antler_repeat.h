// SPDX-License-Identifier: GPL-2.0-only

// Repeats the orphaned commands of antler_commands.h when their chunkserver connects. A chunkserver lists its chunks
// once its registration is acknowledged, so the acknowledgement waits for their results.
//
// These are hooks in matocsserv.c. connection is a matocsserventry.
#ifndef ANTLER_REPEAT_H
#define ANTLER_REPEAT_H

#include "antler_commands.h"

// antler_repeat_register repeats the commands of the chunkserver with the persistent ID. It returns the space for the
// body of the acknowledgement, as matocsserv_create_packet does.
uint8_t *antler_repeat_register(void *connection, uint16_t id, uint32_t size);

// antler_repeat_sent records a command that mfsmaster has queued.
void antler_repeat_sent(void *connection, struct antler_command command);

// antler_repeat_received observes a packet. It returns true for the result of a repeated command, which mfsmaster does
// not expect.
bool antler_repeat_received(void *connection, uint32_t type, const uint8_t *data, uint32_t size);

void antler_repeat_disconnected(void *connection);

// antler_repeat_maintain sends the acknowledgements that are due.
void antler_repeat_maintain(void);

// In matocsserv.c. The patches add the second.
struct matocsserventry;
uint8_t *matocsserv_create_packet(struct matocsserventry *connection, uint32_t type, uint32_t size);
void matocsserv_disconnect(void *connection);

#endif
