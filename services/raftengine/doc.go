// Package raftengine is the raft replication engine: mfsmaster's changelog is committed through the authority's Raft
// log, and every metadata node keeps a copy in a directory. docs/design/raft-engine.md describes it, and log.go in
// package fsm has its safety argument.
//
// An Engine gives the authority its store (package replica), commits mfsmaster's batches (commit_server.go), shares
// saved images between nodes (images.go), and publishes ReplicaStatus (status_controller.go). For package metadata it
// provides the data directory (disk.go) and the follower (follower.go).
package raftengine
