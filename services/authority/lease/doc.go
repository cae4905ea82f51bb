// Package lease contains the rules for lease renewal and expiry, and the Raft leader's decision about what to do next.
// It does no I/O and reads no clock: callers pass in the time.
//
// The safety argument for the lease is in lease.go.
package lease
