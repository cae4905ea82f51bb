// SPDX-License-Identifier: GPL-2.0-only

// Tracks which parts of the chunk hash table have ever been used. The table has 16 million buckets, and a registration
// would otherwise walk all of them twice, however few chunks there are. Callers hold the table's lock.
#ifndef ANTLER_BUCKETS_H
#define ANTLER_BUCKETS_H

#include <stdint.h>

enum { ANTLER_BUCKETS = 1 << 24 };

// Records that a chunk was added to the bucket.
void antler_buckets_mark(uint32_t bucket);

// Returns the first bucket after the given one that may hold a chunk, or ANTLER_BUCKETS.
uint32_t antler_buckets_after(uint32_t bucket);

#endif
