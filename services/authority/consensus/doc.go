// Package consensus runs hashicorp/raft for the authority: the log store and its integrity check, the mutual TLS
// transport, heartbeat coalescing, the adapter for the state machine of package fsm, and the logger.
//
// Heartbeat coalescing (heartbeat.go) acknowledges heartbeats on a follower's behalf and depends on the library's
// internals. Review it at every upgrade of hashicorp/raft.
package consensus
