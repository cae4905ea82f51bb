// SPDX-License-Identifier: GPL-2.0-only

#include "antler_overflow.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "antler_array.h"
#include "antler_disk.h"

// The last byte is the format version.
#define MAGIC "ANTLOVF1"

// A file is this header, the locks, the commands, and possibly the remains of longer notes.
struct header {
	char magic[8];
	uint64_t block_sum;
	uint64_t locks_size, commands_size;
	uint64_t sum; // of the fields above, the locks and the commands
};

static const char *const names[] = {"changelog.overflow.0", "changelog.overflow.1"};

static uint64_t checksum(const struct header *header, struct antler_notes notes)
{
	uint64_t sum = antler_checksum(ANTLER_CHECKSUM_SEED, header, offsetof(struct header, sum));

	sum = antler_checksum(sum, notes.locks.data, notes.locks.size);
	return antler_checksum(sum, notes.commands.data, notes.commands.size);
}

void antler_overflow_write(uint64_t serial, uint64_t block_sum, struct antler_notes notes)
{
	struct header header = {.block_sum = block_sum, .locks_size = notes.locks.size, .commands_size = notes.commands.size};
	int fd = open(names[serial % 2], O_WRONLY | O_CREAT | O_CLOEXEC, ANTLER_FILE_MODE);

	if (fd < 0)
		antler_fatal("open changelog.overflow");
	memcpy(header.magic, MAGIC, sizeof header.magic);
	header.sum = checksum(&header, notes);
	antler_write(fd, &header, sizeof header);
	antler_write(fd, notes.locks.data, notes.locks.size);
	antler_write(fd, notes.commands.data, notes.commands.size);
	antler_flush_in_place(fd);
	close(fd);
}

// read_file returns a file's content, which is empty if the file does not exist.
static struct antler_bytes read_file(const char *name)
{
	static ANTLER_ARRAY(uint8_t) content;
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	off_t size;

	if (fd < 0 && errno == ENOENT)
		return (struct antler_bytes){0};
	size = fd < 0 ? -1 : lseek(fd, 0, SEEK_END);
	content.count = 0;
	if (size < 0 || pread(fd, ANTLER_EXTEND(content, size), size, 0) != size)
		antler_fatal("read changelog.overflow");
	close(fd);
	return (struct antler_bytes){content.items, content.count};
}

void antler_overflow_read(uint64_t serial, uint64_t block_sum, struct antler_notes *notes)
{
	struct antler_bytes file = read_file(names[serial % 2]);
	struct antler_notes all;
	struct header header;

	if (file.size < sizeof header)
		return;
	memcpy(&header, file.data, sizeof header);
	file.size -= sizeof header;
	if (memcmp(header.magic, MAGIC, sizeof header.magic) != 0 || header.block_sum != block_sum)
		return;
	if (header.locks_size > file.size || header.commands_size > file.size - header.locks_size)
		return;
	all.locks = (struct antler_bytes){file.data + sizeof header, header.locks_size};
	all.commands = (struct antler_bytes){all.locks.data + all.locks.size, header.commands_size};
	if (header.sum == checksum(&header, all))
		*notes = all;
}
