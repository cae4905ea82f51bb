// SPDX-License-Identifier: GPL-2.0-only

// File operations of the journal. Each ends the process on failure.
#ifndef ANTLER_DISK_H
#define ANTLER_DISK_H

#include <stddef.h>
#include <stdint.h>

#define ANTLER_FILE_MODE 0640
#define ANTLER_CHECKSUM_SEED UINT64_C(0xcbf29ce484222325)

// antler_checksum continues a 64-bit FNV-1a checksum.
uint64_t antler_checksum(uint64_t sum, const void *data, size_t size);

// antler_write writes all of data at the file's position.
void antler_write(int fd, const void *data, size_t size);

// antler_flush flushes a file that has grown. A failed fsync cannot be retried: the kernel reports the error only once.
void antler_flush(int fd);

// antler_flush_in_place flushes a file that was overwritten.
void antler_flush_in_place(int fd);

#endif
