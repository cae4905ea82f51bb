// SPDX-License-Identifier: GPL-2.0-only

// The store that commits to the data directory; see docs/design/durability.md.
//
// Appending to an ext4 file takes several dependent writes, each a round trip to the other replica. So a commit goes to
// a preallocated journal in one write, and the changelog itself is flushed only when all blocks are used. antlerd creates
// the journal and replays it before the next master starts: services/mfs/files/journal.go.
//
// The blocks have format version 1. A master of release 1 reads and continues them in a rolling upgrade.
#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <string.h>

#include "antler_disk.h"
#include "antler_fatal.h"
#include "antler_overflow.h"
#include "antler_store.h"

#define CHANGELOG "changelog.0.mfs"
#define JOURNAL "changelog.journal"
// Without a journal, this file has the same blocks with notes only. antlerd also renames a retired journal to it.
#define NOTES "changelog.notes"

enum { BLOCK_SIZE = 4096, BLOCKS = 64, PREFIX_SIZE = 16 };
// A block whose notes overflow keeps this many records, which is what release 1 inherits.
enum { BLOCK_LOCKS = 48, BLOCK_COMMANDS = 56 };

// A block's notes are true of a changelog that ends at offset + size.
struct block {
	uint64_t lines_sum; // of the next three fields and the lines
	char prefix[PREFIX_SIZE]; // the changelog's first bytes, which identify it
	uint64_t offset, size; // of the lines in the changelog
	uint8_t data[BLOCK_SIZE - 64]; // lines, locks, commands
	struct {
		uint64_t serial;
		uint32_t locks_size, commands_size;
	} notes;
	uint64_t sum; // continues lines_sum over the locks, the commands and the field above
} __attribute__((aligned(BLOCK_SIZE)));

_Static_assert(sizeof(struct block) == BLOCK_SIZE, "a block is one aligned write");
_Static_assert(BLOCK_LOCKS * ANTLER_LOCK_SIZE + BLOCK_COMMANDS * ANTLER_COMMAND_SIZE <= BLOCK_SIZE - 64, "the records fit");
_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "blocks and records are little-endian");

// The last changelog that has any lines.
static struct {
	int fd; // -1 until the first commit after a start or a rotation
	char prefix[PREFIX_SIZE];
	off_t end; // of the committed lines
} changelog = {.fd = -1};

// The journal, or the file of notes.
static struct {
	int fd;
	bool takes_lines; // it is the journal
	uint64_t next_serial;
	int used; // blocks written since the changelog was flushed
	int empty; // consecutive blocks without notes, up to 2
} ring;

static uint64_t lines_sum(const struct block *b)
{
	size_t from = offsetof(struct block, prefix);

	return antler_checksum(ANTLER_CHECKSUM_SEED, (const uint8_t *)b + from, offsetof(struct block, data) - from + b->size);
}

static uint64_t block_sum(const struct block *b)
{
	uint64_t sum = antler_checksum(lines_sum(b), b->data + b->size, b->notes.locks_size + b->notes.commands_size);

	return antler_checksum(sum, &b->notes, sizeof b->notes);
}

static bool intact(const struct block *b)
{
	return b->size <= sizeof b->data && b->size + b->notes.locks_size + b->notes.commands_size <= sizeof b->data && b->sum == block_sum(b);
}

// open_if_exists returns -1 if the file does not exist.
static int open_if_exists(const char *name, int flags)
{
	int fd = open(name, flags | O_CLOEXEC, ANTLER_FILE_MODE);

	// Some file systems lack direct I/O.
	if (fd < 0 && errno == EINVAL && flags & O_DIRECT)
		return open_if_exists(name, (flags & ~O_DIRECT) | O_DSYNC);
	if (fd < 0 && (errno != ENOENT || flags & O_CREAT))
		antler_fatal("open the changelog or its journal");
	return fd;
}

// identify records the prefix and the end of a changelog, and reports whether it has any lines.
static bool identify(const char *name)
{
	int fd = open_if_exists(name, O_RDONLY);
	bool found = fd >= 0 && pread(fd, changelog.prefix, PREFIX_SIZE, 0) == PREFIX_SIZE;

	if (found)
		changelog.end = lseek(fd, 0, SEEK_END);
	if (fd >= 0)
		close(fd);
	return found;
}

// inherit_block sets *notes to those of a block, unless the changelog ends elsewhere than they say.
static bool inherit_block(const struct block *blocks, uint64_t serial, struct antler_notes *notes)
{
	const struct block *b = &blocks[serial % BLOCKS];

	if (!intact(b) || b->notes.serial != serial)
		return false;
	if (memcmp(b->prefix, changelog.prefix, PREFIX_SIZE) != 0 || b->offset + b->size != (uint64_t)changelog.end)
		return false;
	notes->locks = (struct antler_bytes){b->data + b->size, b->notes.locks_size};
	notes->commands = (struct antler_bytes){b->data + b->size + b->notes.locks_size, b->notes.commands_size};
	antler_overflow_read(serial, b->sum, notes);
	return true;
}

// inherit_file sets *notes to the last committed notes in a file of blocks, and *next to the serial of its next block.
static bool inherit_file(int fd, uint64_t *next, struct antler_notes *notes)
{
	static struct block blocks[BLOCKS];

	memset(blocks, 0, sizeof blocks);
	if (pread(fd, blocks, sizeof blocks, 0) < 0)
		antler_fatal("read the changelog's journal");
	*next = 0;
	for (int i = 0; i < BLOCKS; i++)
		if (blocks[i].notes.serial >= *next && intact(&blocks[i]))
			*next = blocks[i].notes.serial + 1;
	if (inherit_block(blocks, *next - 1, notes))
		return true;
	// The last commit may have written its block but not its lines. It was never acknowledged.
	if (!inherit_block(blocks, *next - 2, notes))
		return false;
	--*next;
	return true;
}

static struct antler_notes journal_open(uint64_t version __attribute__((unused)))
{
	struct antler_notes notes = {0};
	int retired;

	ring.fd = open_if_exists(JOURNAL, O_RDWR | O_DIRECT | O_DSYNC);
	ring.takes_lines = ring.fd >= 0;
	if (!ring.takes_lines)
		ring.fd = open_if_exists(NOTES, O_RDWR | O_DIRECT | O_CREAT);
	// The save before a switchover rotates the changelog, and so does a clean exit.
	if (!identify(CHANGELOG) && !identify("changelog.1.mfs"))
		identify("changelog.2.mfs");
	if (inherit_file(ring.fd, &ring.next_serial, &notes) || !ring.takes_lines)
		return notes;
	retired = open_if_exists(NOTES, O_RDONLY | O_DIRECT);
	if (retired >= 0) {
		inherit_file(retired, &(uint64_t){0}, &notes);
		close(retired);
	}
	return notes;
}

static void flush_changelog(void)
{
	if (changelog.fd >= 0)
		antler_flush(changelog.fd);
	ring.used = 0;
}

static size_t smaller(size_t a, size_t b)
{
	return a < b ? a : b;
}

static uint8_t *copy(uint8_t *to, const uint8_t *from, size_t size)
{
	return size ? mempcpy(to, from, size) : to;
}

// write_block writes the notes of a batch whose lines go to offset. It reports whether the block also has the lines.
static bool write_block(const struct antler_batch *batch, off_t offset)
{
	static struct block b;
	struct antler_notes notes = batch->notes;
	bool overflows = notes.locks.size + notes.commands.size > sizeof b.data;
	// A replay needs the changelog's prefix, and everything before offset, to be durable.
	bool replayable = ring.takes_lines && offset > 0 && offset == changelog.end;
	size_t notes_size;

	if (overflows) {
		notes.locks.size = smaller(notes.locks.size, BLOCK_LOCKS * ANTLER_LOCK_SIZE);
		notes.commands.size = smaller(notes.commands.size, BLOCK_COMMANDS * ANTLER_COMMAND_SIZE);
	}
	notes_size = notes.locks.size + notes.commands.size;
	b.size = replayable && batch->lines.size + notes_size <= sizeof b.data ? batch->lines.size : 0;
	// Only the last two blocks are inherited from, so a third empty one would change nothing.
	if (!b.size && !notes_size && ring.empty == 2)
		return false;
	ring.empty = notes_size ? 0 : ring.empty ? 2 : 1;

	memcpy(b.prefix, changelog.prefix, PREFIX_SIZE);
	copy(copy(copy(b.data, batch->lines.data, b.size), notes.locks.data, notes.locks.size), notes.commands.data, notes.commands.size);
	b.offset = offset + batch->lines.size - b.size;
	b.notes.serial = ring.next_serial++;
	b.notes.locks_size = notes.locks.size;
	b.notes.commands_size = notes.commands.size;
	b.lines_sum = lines_sum(&b);
	b.sum = block_sum(&b);

	if (overflows)
		antler_overflow_write(b.notes.serial, b.sum, batch->notes);
	if (ring.used == BLOCKS)
		flush_changelog();
	ring.used++;
	errno = ENOSPC; // the cause of a short write
	if (pwrite(ring.fd, &b, sizeof b, b.notes.serial % BLOCKS * BLOCK_SIZE) != sizeof b)
		antler_fatal("write the changelog's journal");
	return b.size > 0;
}

static void commit_lines(const struct antler_batch *batch)
{
	off_t offset;
	bool journaled;

	if (changelog.fd < 0)
		changelog.fd = open_if_exists(CHANGELOG, O_RDWR | O_APPEND | O_CREAT);
	offset = lseek(changelog.fd, 0, SEEK_END);
	if (offset == 0)
		memcpy(changelog.prefix, batch->lines.data, smaller(batch->lines.size, PREFIX_SIZE));
	else if (offset != changelog.end && pread(changelog.fd, changelog.prefix, PREFIX_SIZE, 0) < 0)
		antler_fatal("read the changelog");
	journaled = write_block(batch, offset);
	antler_write(changelog.fd, batch->lines.data, batch->lines.size);
	changelog.end = offset + batch->lines.size;
	// This flushes the disks' caches, and with them the block.
	if (!journaled)
		flush_changelog();
}

static void journal_commit(const struct antler_batch *batch)
{
	if (batch->lines.size) {
		commit_lines(batch);
		return;
	}
	write_block(batch, changelog.end);
	if (!ring.takes_lines)
		antler_flush_in_place(ring.fd);
}

// journal_rotate flushes the changelog, because the journal is replayed only onto the current one.
static bool journal_rotate(uint64_t version __attribute__((unused)))
{
	flush_changelog();
	if (changelog.fd >= 0)
		close(changelog.fd);
	changelog.fd = -1;
	return true;
}

const struct antler_store antler_journal_store = {.open = journal_open, .commit = journal_commit, .rotate = journal_rotate};
