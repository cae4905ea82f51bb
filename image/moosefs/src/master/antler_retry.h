// SPDX-License-Identifier: GPL-2.0-only

// Answers the retry of a numbered request (antler_request.h) that has already changed the metadata, instead of running
// it again. A request that failed changed nothing, so its retry simply runs.
#ifndef ANTLER_RETRY_H
#define ANTLER_RETRY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct matoclserventry;

// Sees each packet of a client before it runs, and returns true if it must not run. *number is the connection's storage
// for the number of its next request, initially 0. session is NULL for a client that has not registered.
bool antler_retry_request(struct matoclserventry *client, uint64_t *number, void *session, uint32_t type, const uint8_t *data, uint32_t length);

// Sees each new changelog line, in a buffer of size bytes, and appends the running request to the line that records its
// success. Returns the line's new length.
uint32_t antler_retry_log(char *line, uint32_t length, size_t size);

#endif
