// SPDX-License-Identifier: GPL-2.0-only

// Enforces the reserve of a disk. MooseFS only stops creating chunks there: each existing chunk can still grow to 64 MiB,
// until the file system is full and the failed write marks the chunk as damaged.
#ifndef ANTLER_RESERVE_H
#define ANTLER_RESERVE_H

#include <stdbool.h>
#include <stdint.h>

// How often the free space of an idle disk is measured. Other programs can take it at any time.
#define ANTLER_REFRESH_SECONDS 2.0

// Reports whether size bytes may be written at the offset of the chunk file. Chunks that exist may grow into the first
// half of the reserve. After that, only overwrites are allowed. The call may move the file's position.
bool antler_reserve_allows(int fd, uint32_t offset, uint32_t size, double reserve);

// Sends "no space" to the writer, and discards its data until it closes the connection. MooseFS does not pass errors up a
// chain of chunkservers, and a close with unread data would reset the connection before the writer reads the status.
void antler_reserve_refuse(int sock, uint64_t chunk);

#endif
