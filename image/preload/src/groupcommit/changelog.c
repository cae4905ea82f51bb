// The changelog's lines, and how they get onto the disk together with the notes of locks.c and commands.c.
//
// A file that grows costs ext4 several writes, each of which the other replica has to confirm. So the
// lines go to a journal first, where antlerd has made one (files.MakeJournal): its blocks are there
// already, and one write is on both disks when it returns. Only when all of them are used is the changelog
// flushed itself. Before the next mfsmaster starts, antlerd flushes it (files.FlushChangelog) and copies from the journal
// what it lacks (files.ReplayJournal).
//
// mfsmaster doesn't mind whether a line got into the changelog at all. On a full disk it doesn't, or half of it
// does; or there are too many files for another. Then mfsmaster ends.
#include "groupcommit.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define JOURNAL "changelog.journal"
// Where there is no journal, a file of the same blocks holds the notes alone. A journal whose lines count no more becomes
// that file (files.RetireJournal).
#define NOTES "changelog.notes"

enum { BLOCK = 4096, BLOCKS = 64, FIRST = 16 };

// A block holds what was appended to the changelog since the last flush or block. antlerd reads that:
// services/metadata/files/journal.go. The notes after it are true of a changelog that ends where these lines do.
struct block {
	uint64_t sum; // of what follows, as far as the lines go: FNV-1a
	char first[FIRST]; // of the changelog: no two begin with the same change
	uint64_t offset; // of the lines in the changelog
	uint64_t size;
	uint8_t data[BLOCK - 40 - 24]; // lines, locks, commands
	struct {
		uint64_t serial;
		uint32_t locks, commands; // in bytes
	} notes;
	uint64_t notes_sum; // goes on from sum, over the locks and commands and then the above
};

_Static_assert(sizeof(struct block) == BLOCK, "one write");
_Static_assert(LOCKS * LOCK_SIZE + COMMANDS * COMMAND_SIZE <= sizeof((struct block *)0)->data, "notes always fit");

bool notes_changed;

// Lines that are yet to be written, and how much of them mfsmaster wants flushed: all, in CHANGELOG_SAVE_MODE 2.
static struct buffer lines;
static size_t wanted;

// The changelog that mfsmaster appends to, or -1. How the last one begins, and how far it is safe: on the disk, or
// in the journal.
static int changelog = -1;
static char first[FIRST];
static off_t safe;

// The journal, or else the file of notes; the serial of its next block; how many were written since the changelog
// was flushed, and how many in a row without a note.
static int blocks = -1;
static bool journal;
static uint64_t serial;
static int used, empty;

static uint64_t fnv(uint64_t sum, const void *data, size_t size)
{
	for (const uint8_t *byte = data; size--; byte++)
		sum = (sum ^ *byte) * 0x100000001b3;
	return sum;
}

static uint64_t sum_of_lines(const struct block *b)
{
	return fnv(0xcbf29ce484222325, (const char *)b + sizeof b->sum, offsetof(struct block, data) - sizeof b->sum + b->size);
}

static uint64_t sum_of_notes(const struct block *b)
{
	return fnv(fnv(sum_of_lines(b), b->data + b->size, b->notes.locks + b->notes.commands), &b->notes, sizeof b->notes);
}

static bool whole(const struct block *b)
{
	return b->size <= sizeof b->data && b->size + b->notes.locks + b->notes.commands <= sizeof b->data && b->notes_sum == sum_of_notes(b);
}

static int open_file(const char *path, int flags)
{
	return syscall(SYS_openat, AT_FDCWD, path, flags | O_CLOEXEC, 0640);
}

// look_at has first and safe be those of a changelog, if there is anything in it.
static bool look_at(const char *path)
{
	int fd = open_file(path, O_RDONLY);
	bool found = fd >= 0 && pread(fd, first, FIRST, 0) == FIRST;

	if (found)
		safe = lseek(fd, 0, SEEK_END);
	if (fd >= 0)
		syscall(SYS_close, fd);
	return found;
}

// inherit the notes of that block, unless the changelog went on without them, or didn't get as far.
static bool inherit(const struct block *all, uint64_t number)
{
	const struct block *b = &all[number % BLOCKS];

	if (!whole(b) || b->notes.serial != number || memcmp(b->first, first, FIRST) != 0 || b->offset + b->size != (uint64_t)safe)
		return false;
	locks_load(b->data + b->size, b->notes.locks);
	commands_load(b->data + b->size + b->notes.locks, b->notes.commands);
	return true;
}

// inherit_from a file of blocks, and tell the serial of its next one.
static bool inherit_from(int fd, uint64_t *next)
{
	static struct block all[BLOCKS] __attribute__((aligned(BLOCK)));

	memset(all, 0, sizeof all);
	if (fd < 0 || pread(fd, all, sizeof all, 0) < 0)
		end("read its notes");
	for (int i = 0; i < BLOCKS; i++)
		if (all[i].notes.serial >= *next && whole(&all[i]))
			*next = all[i].notes.serial + 1;
	if (inherit(all, *next - 1))
		return true;
	// Of a commit that got no further than its notes nobody was told.
	if (!inherit(all, *next - 2))
		return false;
	--*next;
	return true;
}

// notes_inherit reads what the last mfsmaster has left, before this one changes anything or talks to anybody.
void notes_inherit(void)
{
	int retired;

	if (blocks >= 0)
		return;
	blocks = open_file(JOURNAL, O_RDWR | O_DIRECT | O_DSYNC);
	journal = blocks >= 0;
	if (!journal)
		blocks = open_file(NOTES, O_RDWR | O_DIRECT | O_CREAT);
	// A switchover saves all metadata, and so does the end of mfsmaster: each begins another changelog.
	if (!look_at(CHANGELOG) && !look_at("changelog.1.mfs"))
		look_at("changelog.2.mfs");
	if (inherit_from(blocks, &serial) || !journal)
		return;
	retired = open_file(NOTES, O_RDONLY | O_DIRECT);
	if (retired >= 0) {
		inherit_from(retired, &(uint64_t){0});
		syscall(SYS_close, retired);
	}
}

// flush ends mfsmaster if it fails, before anybody hears of what may be lost: the kernel says so only once.
static void flush(int fd)
{
	while (syscall(SYS_fsync, fd) < 0)
		if (errno != EINTR)
			end("fsync");
}

static void flush_changelog(void)
{
	if (changelog >= 0)
		flush(changelog);
	used = 0;
}

// note writes the notes, for a changelog that gets the lines at offset. It reports whether these are in the
// journal as well.
static bool note(off_t offset)
{
	static struct block b __attribute__((aligned(BLOCK)));
	uint8_t notes[sizeof b.data];
	size_t size;

	b.notes.locks = locks_save(notes);
	b.notes.commands = commands_save(notes + b.notes.locks);
	size = b.notes.locks + b.notes.commands;
	b.size = journal && offset > 0 && offset == safe && lines.size + size <= sizeof b.data ? lines.size : 0;
	// The last two blocks are all that is inherited from.
	if (!b.size && !size && empty == 2)
		return false;
	empty = size ? 0 : empty ? 2 : 1;

	memcpy(b.first, first, FIRST);
	memcpy(mempcpy(b.data, lines.data, b.size), notes, size);
	b.offset = offset + lines.size - b.size;
	b.notes.serial = serial++;
	b.sum = sum_of_lines(&b);
	b.notes_sum = sum_of_notes(&b);

	if (used == BLOCKS)
		flush_changelog();
	used++;
	if (syscall(SYS_pwrite64, blocks, &b, sizeof b, (off_t)(b.notes.serial % BLOCKS * BLOCK)) != sizeof b)
		end("write its journal");
	return b.size > 0;
}

static void write_lines(void)
{
	for (size_t done = 0; done < lines.size;) {
		ssize_t n = syscall(SYS_write, changelog, lines.data + done, lines.size - done);

		if (n < 0 && errno != EINTR)
			end("write");
		done += n < 0 ? 0 : n;
	}
	lines.size = wanted = 0;
}

static void commit_lines(void)
{
	off_t offset = lseek(changelog, 0, SEEK_END);
	bool journaled;

	if (offset == 0)
		memcpy(first, lines.data, lines.size < FIRST ? lines.size : FIRST);
	else if (offset != safe && pread(changelog, first, FIRST, 0) < 0)
		end("read");
	journaled = note(offset);
	safe = offset + lines.size;
	write_lines();
	// That flushes the disks' caches, and so the notes.
	if (!journaled)
		flush_changelog();
}

static void commit_notes(void)
{
	note(safe);
	if (journal)
		return;
	// DRBD waits for the other replica's flush only where a write follows: ext4's, of what describes the file.
	if (fchmod(blocks, 0640) < 0)
		end("flush its notes");
	flush(blocks);
}

bool uncommitted(void)
{
	return lines.size || notes_changed;
}

// commit has all lines and notes safe when it returns.
void commit(void)
{
	if (wanted)
		commit_lines();
	else if (lines.size)
		write_lines();
	else if (notes_changed)
		commit_notes();
	notes_changed = false;
}

void changelog_line_ends(void)
{
	char line[128] = "";
	size_t size = lines.size - wanted;

	if (!size)
		return;
	memcpy(line, lines.data + wanted, size < sizeof line ? size : sizeof line - 1);
	wanted = lines.size;
	locks_see_change(line);
}

// changelog_finish has the changelog itself on the disk: the journal is for the next one then.
void changelog_finish(void)
{
	commit();
	connections_send();
	flush_changelog();
	changelog_forget();
}

void changelog_forget(void)
{
	if (changelog >= 0)
		syscall(SYS_close, changelog);
	changelog = -1;
}

static ssize_t stream_write(void *unused, const char *data, size_t size)
{
	(void)unused;
	append(&lines, data, size);
	return size;
}

static int stream_close(void *unused)
{
	(void)unused;
	changelog_finish();
	return 0;
}

// changelog_open returns the stream that mfsmaster takes for the changelog.
FILE *changelog_open(void)
{
	FILE *stream = fopencookie(NULL, "w", (cookie_io_functions_t){.write = stream_write, .close = stream_close});

	notes_inherit();
	changelog = open_file(CHANGELOG, O_RDWR | O_APPEND | O_CREAT);
	if (!stream || changelog < 0)
		end("open");
	return stream;
}
