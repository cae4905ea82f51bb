// SPDX-License-Identifier: GPL-2.0-only

// Delays changes of names briefly, so that those of many clients share one commit.
//
// Each such change follows several lookups, and their replies wait whenever a change is uncommitted. If every change ran
// at once, a client would wait for one commit per lookup. So numbered requests (antler_request.h) are queued while other
// requests are answered. They run once there are as many as in the previous batch, a commit is due anyway, or the first
// has waited as long as two commits take. A single client never waits.
//
// The reordering is not observable: the thread that sent a queued request waits for its reply, so every request that
// overtakes it is concurrent.
#ifndef ANTLER_GATHER_H
#define ANTLER_GATHER_H

#include <stdbool.h>
#include <stdint.h>

struct matoclserventry;

void antler_gather_init(void);

// Sees each packet of a client, and returns true if it is queued instead of run. number is that of antler_retry_request.
bool antler_gather_request(struct matoclserventry *client, uint64_t *number, uint32_t type, const uint8_t *data, uint32_t length);

// Drops the queued requests of a client that has disconnected.
void antler_gather_drop(struct matoclserventry *client);

#endif
