// SPDX-License-Identifier: GPL-2.0-only

// Group commit, which replaces the flush after each change in CHANGELOG_SAVE_MODE 2.
//
// mfsmaster has one thread, and a change is visible only once mfsmaster sends a packet. So changes are collected,
// packets stay in mfsmaster's output queues, and one commit covers them all:
//
//   Nothing leaves this process before every earlier changelog line is committed, or while the lease is expired.
//
// There are four ways out: the write functions for clients, chunkservers and metaloggers, and a metadata dump. Check
// for new ones at each upgrade of MooseFS.
#ifndef ANTLER_COMMIT_H
#define ANTLER_COMMIT_H

#include <stdbool.h>
#include <stdint.h>

// antler_commit_init must run after meta_init, when the working directory is the data directory.
int antler_commit_init(void);

// antler_commit_enabled reports whether the save mode is 2. A reload does not change the result.
bool antler_commit_enabled(void);

// antler_commit_line adds a change to the next commit. It returns false if group commit is not enabled.
bool antler_commit_line(uint64_t version, const char *change);

// antler_commit_may_send reports whether queued packets may be sent now. If not, they are sent after the next commit.
// It blocks while the lease is expired.
bool antler_commit_may_send(void);

// antler_commit_due reports whether a line or a note is uncommitted.
bool antler_commit_due(void);

// antler_commit_microseconds returns the moving average of the time that a commit takes.
uint64_t antler_commit_microseconds(void);

// antler_commit commits all lines and notes.
void antler_commit(void);

// antler_commit_rotate commits before the changelog is rotated. It returns true if mfsmaster is to rename the files.
bool antler_commit_rotate(void);

// The patches add these functions to MooseFS. Each writes the output queues of one kind of connection.
void matoclserv_send_queued(void);
void matocsserv_send_queued(void);
void matomlserv_send_queued(void);

#endif
