// Package metadata manages mfsmaster on this node: the replica's file system, recovery, start, health checks and stop.
//
// SpecController decides from the authority and the replica whether mfsmaster should run. MasterController performs
// the takeover in order (format once, fsck, mount, check the stored metadata, start with `mfsmaster -a`, probe) and
// steps down in reverse order. KillController fences mfsmaster: it sends SIGKILL when the lease is lost, even while
// MasterController is blocked. BackupController makes periodic backups on the active node.
//
// On a standby node, the spare of mfsmaster's container holds a follower (package follower), which is promoted just
// before the start. Until then it has no open port and no file on the replica, so fencing ignores it like any spare.
//
// Health is probed over MooseFS's own protocol. An unresponsive master is killed and restarted in place, unless a
// failover to the other node's follower is faster. After MaxRestarts consecutive restarts, this node reports that it
// cannot serve. A restart repeats the takeover from the preparation of the data directory, because the previous process
// may have been killed in the middle of a changelog line. It begins only once that process has certainly exited.
//
// mfsmaster keeps serving when it can no longer write its changelog. The file system is therefore monitored too, and
// the master is killed immediately if it is read-only, full or failing (see also FailureController).
package metadata
