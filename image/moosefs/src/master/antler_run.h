// SPDX-License-Identifier: GPL-2.0-only

// A run is the life of one mfsmaster in one data directory, and has a random ID. If the directory still has the ID of
// the run that a follower followed, both hold beginnings of the same history.
//
// The ID is the second line of .mfsmaster.lock. Every mfsmaster truncates that file when it starts, so even one that
// knows nothing of runs invalidates the ID. The master also reports it as the setting ANTLER_RUN (ANTOAN_GET_CONFIG).

#ifndef ANTLER_RUN_H
#define ANTLER_RUN_H

// antler_run_begin records a new run durably. Call it with the data directory locked, before the first change.
void antler_run_begin(void);

#endif
