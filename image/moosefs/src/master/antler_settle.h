// SPDX-License-Identifier: GPL-2.0-only

// Errors that mfsmaster reports too early while chunkservers come and go. A mount passes "no space" and "chunk lost" to
// the program at once. Without group commit, these functions change nothing.
#ifndef ANTLER_SETTLE_H
#define ANTLER_SETTLE_H

#include <stdint.h>

// antler_settle_status replaces these two errors with temporary ones, until the chunkservers are stable. The client
// retries, and finally returns the same error (write_worker in writedata.c, read_worker in readdata.c). mfsmaster says
//
//   - "no space" if all servers of a chunk disconnect before they answer a command (chunk_remove_disconnected_chunks in
//     chunks.c), or are still scanning their disks;
//   - "chunk lost" just after a chunkserver has registered that has yet to find its chunks, or to repeat a command.
uint8_t antler_settle_status(uint8_t status);

// antler_settle_write_flags returns the flags to add to a write request. mfsmaster totals the free space once a second,
// and refuses all writes but root's while the total is 0 (fs_writechunk in filesystem.c). Until it has certainly
// counted, every write passes that check. A full chunkserver still refuses it.
uint8_t antler_settle_write_flags(void);

void antler_settle_connected(void);
void antler_settle_disconnected(void);
// antler_settle_restart restarts the wait for stable chunkservers.
void antler_settle_restart(void);

#endif
