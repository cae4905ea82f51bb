// SPDX-License-Identifier: GPL-2.0-only

#ifndef ANTLER_STARTUP_H
#define ANTLER_STARTUP_H

#include <stdbool.h>
#include <stdint.h>

// antler_startup_over reports whether mfsmaster has waited ANTLER_STARTUP_WAIT seconds for chunkservers. Until then, no
// chunk that lacks a copy is writable; after a power cut, these are all chunks of the lost node.
//
// The default is MooseFS's 5. antlerd sets 0, because it knows which chunkservers to wait for (admit in
// services/metadata/supervise.go). mfsmaster still waits for one that is listing its chunks, and still makes the missing
// copy before a write.
bool antler_startup_over(uint32_t now);

#endif
