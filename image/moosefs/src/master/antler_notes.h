// SPDX-License-Identifier: GPL-2.0-only

// Notes: what the changelog does not tell the next master about writes in flight. antler_locks.c tracks who was told of
// each chunk lock, and antler_commands.c what chunkservers were told to do. See docs/design/interrupted-writes.md.
#ifndef ANTLER_NOTES_H
#define ANTLER_NOTES_H

#include <stdbool.h>

#include "antler_store.h"

// antler_notes_changed is set if the notes must be committed before the next packet is sent, even without a change.
extern bool antler_notes_changed;

// antler_notes_apply updates the notes from a change, "TIME|NAME(ARGUMENTS):RESULT".
void antler_notes_apply(const char *change);

// antler_notes_maintain does the work that waits for a time, or cannot be done in the middle of a change.
void antler_notes_maintain(void);

// antler_notes_encode returns the current notes. They stay valid until the next call.
struct antler_notes antler_notes_encode(void);

// antler_notes_inherit adopts the previous master's notes.
void antler_notes_inherit(struct antler_notes notes);

#endif
