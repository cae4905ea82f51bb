// SPDX-License-Identifier: GPL-2.0-only

// The last numbered request (antler_request.h) that changed the metadata, for each thread of each session. The table is
// part of the metadata: it is logged with the change and saved with the image, in forms that stock MooseFS ignores.
//
// In the changelog, the change's line ends in " @SESSION.THREAD.NUMBER", in hexadecimal. MooseFS's parsers stop before
// it. The change and its request are thus committed together.
//
// In an image, the entries are records of the section OPEN, since a stock master rejects unknown sections. Those records
// are pairs of session and inode, and of_load skips unknown sessions. An entry is a series of records with the session
// 0xA1000000 + FIELD, which no real session can have, and the field's value. A1 is the version of this format.
//
//   1 thread   2 upper half of the number   3 lower half   4 inode   5 session, which ends the entry
//
// A field that is 0 is omitted, since of_load rejects an inode of 0.
#ifndef ANTLER_COMPLETED_H
#define ANTLER_COMPLETED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "bio.h"

struct antler_completed {
	uint32_t session, thread;
	uint64_t number;
	// The inode that the request created, moved or removed.
	uint32_t inode;
};

// Returns the entry of a thread, or NULL. It is valid until the table changes.
const struct antler_completed *antler_completed_find(uint32_t session, uint32_t thread);

// Appends the request to a changelog line of the given length, in a buffer of size bytes, and records it. Returns the
// new length.
uint32_t antler_completed_log(char *line, uint32_t length, size_t size, struct antler_completed request);

// Records the request of a changelog line, if it has one.
void antler_completed_replay(const char *line);

// Removes the entries of a session.
void antler_completed_forget(uint32_t session);

// Writes the entries into the section OPEN. The order depends only on the entries. Returns false on an error.
bool antler_completed_store(bio *image);

// Sees each record of the section OPEN.
void antler_completed_load(uint32_t key, uint32_t value);

#endif
