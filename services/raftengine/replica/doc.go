// Package replica is a node's copy of the metadata under the raft engine: the Raft log, and the files that its
// committed entries produce.
//
//	raft-INCARNATION/wal        the Raft log, term and vote (hashicorp/raft-wal)
//	raft-INCARNATION/snapshots  the manifest of the last snapshot
//	raft-INCARNATION/files      metadata images and changelog segments
//	mfs                         an ordinary MooseFS data directory, made of hard links to those files
//
// A file's name and content follow from the log, and a segment only grows. A snapshot therefore copies nothing: its
// manifest lists the files with their sizes and checksums. Files are flushed only for a snapshot. After a crash, Raft
// replays the later entries, which write the same bytes to the same places.
package replica
