// Package drbd drives Antler's one DRBD resource, on DRBD 8.4 (mainline Linux) or DRBD 9. It provides mechanisms only;
// package replication decides when to use them.
//
// Driver runs drbdadm and drbdsetup, and renders the configuration. Watcher tracks the kernel's State through
// `drbdsetup events2`.
//
// The two versions differ in configuration syntax, in commands, and above all in fencing. When the peer is lost, DRBD
// 8.4 suspends I/O and runs the fence-peer handler (drbd84.go). DRBD 9 suspends I/O through its quorum option, without
// a handler (drbd9.go).
package drbd
