// SPDX-License-Identifier: GPL-2.0-only

// Reconnects the mount as soon as a master listens, and resumes the waiting requests as soon as it is registered.
#ifndef ANTLER_RECONNECT_H
#define ANTLER_RECONNECT_H

#include <pthread.h>
#include <stdint.h>

// Replaces the socket *sock with one that is connected to the master, or with -1 after timeout_ms, and returns it.
// The caller holds lock, which guards *sock. It is released meanwhile, because reads from the cache need it too.
// Only the receiving thread calls this.
int antler_reconnect_dial(int *sock, pthread_mutex_t *lock, uint32_t source, uint32_t ip, uint16_t port, int timeout_ms);

// Tells that the mount is registered. The receiving thread calls this before each packet.
void antler_reconnect_done(void);

// Returns how often the mount has reconnected.
unsigned antler_reconnect_count(void);

// Delays the retry of a request by usec, or until the mount has reconnected. A reconnection shortens only one delay of
// each thread, so a request still takes as long as mfsioretries implies before it fails.
void antler_reconnect_delay(uint64_t usec);

#endif
