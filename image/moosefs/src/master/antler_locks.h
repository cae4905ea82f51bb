// SPDX-License-Identifier: GPL-2.0-only

// The holders of chunk locks, which mfsmaster does not record.
//
// A client that missed the reply to its write request asks again, and would wait two minutes for its own lock. A lock
// is therefore released when a client wants its file, and no client can be writing under it:
//
//   - no client was told of it before the previous master ended, or its holder's session is gone; or
//   - its holder requests the chunk again on a later connection. A client has one writer per chunk, which asks again
//     only after the end of its last write was answered (write_worker in writedata.c).
//
// All other locks stay, including those that are not known here.
#ifndef ANTLER_LOCKS_H
#define ANTLER_LOCKS_H

#include <stdbool.h>

#include "antler_store.h"

// ANTLER_NO_CHUNK makes fs_writeend update the file's length without unlocking a chunk.
#define ANTLER_NO_CHUNK UINT64_MAX
// ANTLER_NO_INDEX is the chunk index of a request that cannot be a repeated write request.
#define ANTLER_NO_INDEX UINT32_MAX

// Hooks in matoclserv.c. sesdata is a client's session.

// antler_locks_connection returns the serial of a new client connection.
uint64_t antler_locks_connection(void);
// antler_locks_wanted releases the abandoned locks of a file, before a write or truncate request is handled.
void antler_locks_wanted(void *sesdata, uint64_t connection, uint32_t inode, uint32_t index);
// antler_locks_granted records that a client is being told to write to the chunk. length is that of the file.
void antler_locks_granted(void *sesdata, uint64_t connection, uint64_t chunk, uint64_t length);
// antler_locks_to_unlock returns the chunk whose write a client ends, or ANTLER_NO_CHUNK if it is locked for another.
// A client that missed the reply repeats the request, and mfsmaster would release whichever lock the chunk has by then.
uint64_t antler_locks_to_unlock(void *sesdata, uint64_t chunk);

// For antler_notes.c.

void antler_locks_add(uint64_t chunk, uint32_t inode, uint32_t index, uint32_t time);
void antler_locks_remove(uint64_t chunk);
void antler_locks_end_session(uint32_t session);
// antler_locks_preparing reports whether this master has locked the chunk and has yet to tell the client.
bool antler_locks_preparing(uint64_t chunk);
// antler_locks_maintain releases the locks that a client waits for, once their holder's session is gone.
void antler_locks_maintain(void);
struct antler_bytes antler_locks_encode(void);
void antler_locks_inherit(struct antler_bytes records);

#endif
