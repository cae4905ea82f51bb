// SPDX-License-Identifier: GPL-2.0-only

#include "antler_reserve.h"

#include <poll.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <linux/fs.h> // SEEK_HOLE

#include "MFSCommunication.h"
#include "clocks.h"
#include "datapack.h"
#include "sockets.h"

bool antler_reserve_allows(int fd, uint32_t offset, uint32_t size, double reserve)
{
	struct statvfs disk;

	// The write itself reports a failed disk.
	if (fstatvfs(fd, &disk) < 0 || (double)disk.f_bavail * disk.f_frsize >= reserve / 2)
		return true;
	// The end of the file counts as a hole, and the call fails beyond it.
	return lseek(fd, offset, SEEK_HOLE) >= (off_t)offset + size;
}

void antler_reserve_refuse(int sock, uint64_t chunk)
{
	enum { TIMEOUT_MS = 5000 };
	uint8_t buffer[4096], *end = buffer;
	struct pollfd input = { .fd = sock, .events = POLLIN };
	double deadline = monotonic_seconds() + TIMEOUT_MS / 1000.0;

	put32bit(&end, CSTOCL_WRITE_STATUS);
	put32bit(&end, 8 + 4 + 1);
	put64bit(&end, chunk);
	put32bit(&end, 0); // the status of the whole operation
	put8bit(&end, MFS_ERROR_NOSPACE);
	if (tcptowrite(sock, buffer, end - buffer, TIMEOUT_MS, TIMEOUT_MS) != end - buffer)
		return;
	while (monotonic_seconds() < deadline && poll(&input, 1, TIMEOUT_MS) > 0 && read(sock, buffer, sizeof buffer) > 0)
		continue;
}
