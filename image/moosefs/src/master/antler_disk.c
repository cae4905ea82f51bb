// SPDX-License-Identifier: GPL-2.0-only

#include "antler_disk.h"

#include <errno.h>
#include <sys/stat.h>

#include "antler_fatal.h"

uint64_t antler_checksum(uint64_t sum, const void *data, size_t size)
{
	const uint8_t *bytes = data;

	for (size_t i = 0; i < size; i++)
		sum = (sum ^ bytes[i]) * UINT64_C(0x100000001b3);
	return sum;
}

void antler_write(int fd, const void *data, size_t size)
{
	for (size_t done = 0; done < size;) {
		ssize_t n = write(fd, (const uint8_t *)data + done, size - done);

		if (n < 0 && errno != EINTR)
			antler_fatal("write the changelog or its notes");
		done += n < 0 ? 0 : n;
	}
}

void antler_flush(int fd)
{
	while (fsync(fd) < 0)
		if (errno != EINTR)
			antler_fatal("flush the changelog or its notes");
}

void antler_flush_in_place(int fd)
{
	// DRBD waits for the peer's flush only if a write follows it. Dirtying the inode makes ext4 write a commit record.
	if (fchmod(fd, ANTLER_FILE_MODE) < 0)
		antler_fatal("flush the changelog's notes");
	antler_flush(fd);
}
