// SPDX-License-Identifier: GPL-2.0-only

// Holds requests for chunks while the chunkservers connect to a master that has just started. All other requests are
// served at once. A held request runs again every few milliseconds, whereas a client that is told to retry waits 0.1
// to 10 s.
//
// Settings in mfsmaster.cfg:
//
//   ANTLER_CHUNKSERVER_WAIT_MS      For how long after the start requests may be held. The default is 10000.
//   ANTLER_CHUNKSERVER_COUNT_FILE   A file with the number of chunkservers that must have reported their space before
//                                   any chunk is changed. With fewer, a write would be acknowledged with too few copies.
//                                   The file is read repeatedly during the wait, so the number can change.
#ifndef ANTLER_HOLD_H
#define ANTLER_HOLD_H

#include <stdbool.h>
#include <stdint.h>

struct matoclserventry;

void antler_hold_init(void);

// Sees each request of a registered client before it runs, and returns true if it is held instead.
bool antler_hold_request(struct matoclserventry *client, uint32_t type, const uint8_t *data, uint32_t length);

// Returns true if the request, which failed with status, is held instead of answered.
bool antler_hold_failed(struct matoclserventry *client, uint32_t msgid, uint8_t status);

// Returns the status for a read of a chunk that has no known copy: EAGAIN if one may be about to register, else OK.
uint8_t antler_hold_missing_chunk(uint64_t chunkid);

// Drops the held requests of a client that has disconnected.
void antler_hold_drop(struct matoclserventry *client);

#endif
