// SPDX-License-Identifier: GPL-2.0-only

// Keeps one mount's writes with O_APPEND from overwriting each other after a failover. It knows nothing of the writes
// that other mounts have buffered.
//
// The master reserves a range for each such write, and the mount buffers the data. Reservations are not logged, so a new
// master knows only the length that was flushed, and hands out the ranges of the buffered writes again.
#ifndef ANTLER_APPEND_H
#define ANTLER_APPEND_H

#include <stdint.h>

// Moves the range of size bytes that the master has just reserved at *offset behind the file's length as this mount
// knows it, if the mount has reconnected. Returns a MooseFS status. *reconnections belongs to the inode, and starts as
// antler_reconnect_count(). The caller holds the inode's write lock.
uint8_t antler_append_check(uint32_t inode, uint64_t length, uint64_t size, uint64_t *offset, unsigned *reconnections);

#endif
