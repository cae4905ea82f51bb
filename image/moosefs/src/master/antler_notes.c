// SPDX-License-Identifier: GPL-2.0-only

#include "antler_notes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "antler_commands.h"
#include "antler_locks.h"
#include "antler_repeat.h"

bool antler_notes_changed;

// The changelog is read, and not each of the dozen functions that write these lines, so that no caller can be missed.
void antler_notes_apply(const char *change)
{
	char *name;
	uint32_t time = strtoul(change, &name, 10), inode, index, session;
	uint64_t chunk;

	if (*name++ != '|')
		return;
	if (sscanf(name, "WRITE(%" SCNu32 ",%" SCNu32 ",%*u,%*u):%" SCNu64, &inode, &index, &chunk) == 3 ||
	    sscanf(name, "TRUNC(%" SCNu32 ",%" SCNu32 "):%" SCNu64, &inode, &index, &chunk) == 3) {
		antler_commands_supersede(chunk);
		antler_locks_add(chunk, inode, index, time);
		antler_commands_confirm(chunk);
	} else if (sscanf(name, "UNLOCK(%" SCNu64, &chunk) == 1 || sscanf(name, "ROLLBACK(%*u,%*u,%*u,%" SCNu64, &chunk) == 1) {
		antler_locks_remove(chunk);
	} else if (sscanf(name, "SETVERSION(%" SCNu64, &chunk) == 1) {
		antler_commands_supersede(chunk);
		if (antler_locks_preparing(chunk))
			antler_commands_confirm(chunk);
	} else if (sscanf(name, "SESDEL(%" SCNu32, &session) == 1) {
		antler_locks_end_session(session);
	} else if (strncmp(name, "REPAIR(", strlen("REPAIR(")) == 0) {
		// The line does not name the chunk whose version it sets.
		antler_commands_supersede(ANTLER_ALL_CHUNKS);
	}
}

void antler_notes_maintain(void)
{
	antler_locks_maintain();
	antler_repeat_maintain();
}

struct antler_notes antler_notes_encode(void)
{
	struct antler_notes notes;

	// An expired lock changes its commands, so the locks come first.
	notes.locks = antler_locks_encode();
	notes.commands = antler_commands_encode();
	return notes;
}

void antler_notes_inherit(struct antler_notes notes)
{
	antler_locks_inherit(notes.locks);
	antler_commands_inherit(notes.commands);
}
