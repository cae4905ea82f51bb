// Package follower keeps the metadata in the memory of a standby mfsmaster, so that a takeover need not load it.
//
// A Process is the connection to such a standby (image/moosefs/src/master/antler_follower.h). It loads an image,
// applies changes and is promoted, wherever the changes come from.
//
// A Keeper feeds a Process from the active master over the metalogger protocol, and promotes it against the data
// directory, which is the truth. The follower is only a cache: on any doubt the Keeper discards it, and the standby's
// start is a cold start. A promotion is safe because:
//
//  1. A follower is fed by one run of one master, and is promoted only if the data directory still has that run's ID.
//     Every other start of mfsmaster removes the ID, and so does a restore. The follower and the directory then hold
//     beginnings of the same history.
//  2. The directory's changelog contains the follower's last change, so the follower is not ahead.
//  3. The follower applies the rest of the changelog, and ends at the version that a cold start would reach.
//
// A follower is replaced after each metadata save, so that it holds what a cold start would: the last image and the
// changes since. Otherwise any difference between MooseFS's replay and its live operations would accumulate.
package follower
