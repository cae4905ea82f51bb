// SPDX-License-Identifier: GPL-2.0-only

// A follower is a standby mfsmaster (antler_standby.h) that loads a metadata image and applies changes to it before it
// is started. The main loop has not begun, so no timer runs and no port is open. The follower does not know where its
// changes come from: the feeder decides that, and whether they match the data directory.
//
// The feeder connects to the socket "feed" in the standby's directory, is greeted with "follower 1", and sends lines:
//
//   load             the next connection to the socket carries the image
//   VERSION: CHANGE  a changelog line; the only request without a reply
//   sync             asks for the progress
//   promote VERSION  allows a start from memory, if the follower is at that version; any later line withdraws that
//
// A reply is "at VERSION ID MICROSECONDS", with the time spent on loading and applying, or "error TEXT".
//
// A follower is a cache. After an error, at the end of the feed, and at a start that was not allowed, the process
// becomes an empty standby again, whose start is an ordinary cold start.

#ifndef ANTLER_FOLLOWER_H
#define ANTLER_FOLLOWER_H

// antler_follower_await_start returns once mfsmaster may use its data directory, which is at once unless it is a
// standby. It returns 1 if the metadata is already in memory, and 0 if it has to be loaded.
int antler_follower_await_start(void);

#endif
