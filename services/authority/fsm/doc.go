// Package fsm is the authority's replicated state machine: the state, the commands that change it, and their
// rejections. It is deterministic and total, and imports only the standard library and api/constants.
//
// The safety argument for epochs is in apply.go, the one for the raft engine is in log.go, and the one for declaring a node dead is in guard.go. The JSON
// encodings of State and Command are stored in the Raft log and in snapshots, and must stay compatible.
package fsm
