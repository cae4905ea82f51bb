// SPDX-License-Identifier: GPL-2.0-only

// The commit step: the only code that knows where changes become durable.
#ifndef ANTLER_STORE_H
#define ANTLER_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct antler_bytes {
	const uint8_t *data;
	size_t size;
};

// Record sizes of the notes, format version 1.
enum { ANTLER_LOCK_SIZE = 32, ANTLER_COMMAND_SIZE = 44 };

// Notes describe all writes in flight; see docs/design/interrupted-writes.md. They replace all earlier notes, and are
// true only of the metadata after the last line of their batch. Any subset of the records is safe to inherit.
struct antler_notes {
	struct antler_bytes locks, commands;
};

struct antler_batch {
	// first_version is the version of the first line, or of the next line if there is none.
	uint64_t first_version;
	// lines are whole lines as in a changelog file. There are none if only the notes have changed.
	struct antler_bytes lines;
	struct antler_notes notes;
};

// A store's functions block until they have succeeded. On failure they call antler_fatal.
struct antler_store {
	// open is called once, in the data directory, after the metadata is loaded up to version. It returns the notes
	// that belong to that metadata, or none. They stay valid until the first commit.
	struct antler_notes (*open)(uint64_t version);
	// commit makes the batch durable.
	void (*commit)(const struct antler_batch *batch);
	// rotate is called after a commit, when the changelog continues in a new file. It returns true if mfsmaster is to
	// rename the files.
	bool (*rotate)(uint64_t version);
};

// antler_journal_store commits to the changelog and its journal in the data directory.
extern const struct antler_store antler_journal_store;

// antler_raft_store commits through antlerd, on the unix socket that this environment variable names.
#define ANTLER_COMMIT_SOCKET "ANTLER_COMMIT_SOCKET"
extern const struct antler_store antler_raft_store;

#endif
