// SPDX-License-Identifier: GPL-2.0-only

// Ends writes for which the connected chunkservers have no space.
#ifndef ANTLER_SPACE_H
#define ANTLER_SPACE_H

#include <stdbool.h>

// Sees whether each new chunk has found a chunkserver with room, and returns true once none has for 12 s. While a known
// chunkserver is absent, mfsmaster tells clients to retry forever (chunk_univ_multi_modify in chunks.c). The wait lets a
// chunkserver reconnect, and other writes finish: each counts as 640 MiB (matocsserv_getservers_wrandom).
bool antler_space_timed_out(bool room);

// Reports whether chunkservers have reported their space, and none of it is free. mfsmaster would let root extend
// existing chunks until the disks are full, and a client retries the resulting errors until its I/O timeout.
bool antler_space_exhausted(void);

#endif
