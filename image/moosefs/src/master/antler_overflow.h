// SPDX-License-Identifier: GPL-2.0-only

// Notes that do not fit into a journal block.
//
// The block then has as many records as release 1 can inherit, and an overflow file has all of them. The file names its
// block by checksum, so it is ignored once any master, including one of release 1, has written a later block. Blocks
// with even and odd serials use separate files, so that a torn write cannot damage the last committed notes.
#ifndef ANTLER_OVERFLOW_H
#define ANTLER_OVERFLOW_H

#include "antler_store.h"

// antler_overflow_write durably stores the notes of a block. Call it before writing the block.
void antler_overflow_write(uint64_t serial, uint64_t block_sum, struct antler_notes notes);

// antler_overflow_read replaces *notes if the block has an intact overflow file. They stay valid until the next call.
void antler_overflow_read(uint64_t serial, uint64_t block_sum, struct antler_notes *notes);

#endif
