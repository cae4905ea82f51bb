package fsm

import (
	"bytes"
	"slices"
)

// Safety argument for the raft engine. It uses no clock.
//
//  1. mfsmaster sends nothing until its earlier changes are accepted here (antler_commit.h in image/moosefs). Every
//     acknowledged change is therefore in the Raft log, flushed on a majority.
//  2. A change is accepted only in the current epoch, while that has a holder. Grants and changes share one order, so
//     no change of an epoch follows the next grant. A node that has applied its own grant has every acknowledged change.
//  3. A run starts only at the end of the changelog (OpOpen), and appends only there, in sequence. Its memory is thus
//     always the whole changelog, plus changes that nobody has seen. A run that is rejected once exits.
//  4. Starting a run ends the previous one, so at most one master writes, even within an epoch.
//  5. A proposal whose outcome is unknown is repeated with the same run and sequence number, and takes effect once.
//  6. Nodes store and follow only accepted changes, so a follower is never ahead and never diverged. mfsmaster commits
//     before it saves an image, so an image is a prefix of the changelog too.
//  7. Only an install replaces the history. It needs PhaseForming: a new cluster, or an operator's restore.
//
// TestNoAcknowledgedChangeIsLost checks this with crashes, reordering and stale masters.

// Log is the position of the metadata's changelog. It is zero with the drbd engine.
type Log struct {
	// Lineage is the epoch in which the metadata was installed. Versions are comparable only within a lineage.
	Lineage uint64 `json:"lineage"`
	// Next is the version of the next change.
	Next uint64 `json:"next"`
	// Run is the run that may write, or 0, and Seq is the sequence number of its last change.
	Run uint64 `json:"run"`
	Seq uint64 `json:"seq"`
	// Installing is true if that run is uploading an image.
	Installing bool  `json:"installing,omitempty"`
	Notes      Notes `json:"notes,omitzero"`
}

// ApplyChange returns the state after the change, or the unchanged state and a Rejection. applied is false for an
// accepted change that has no effect, because it is a retry or OpSync. It never panics.
func (s State) ApplyChange(c Change) (next State, applied bool, err error) {
	switch {
	case c.Epoch != s.Epoch:
		return s, false, Reject(ErrStaleEpoch, "commit in epoch %d: the current epoch is %d", c.Epoch, s.Epoch)
	case s.Holder == "":
		return s, false, Reject(ErrNotHolder, "commit in epoch %d: the epoch was released", c.Epoch)
	case c.Op == OpSync:
		return s, false, nil
	case c.Run == 0:
		return s, false, Reject(ErrMalformed, "commit in epoch %d: a run is required", c.Epoch)
	case c.Run == s.Log.Run && c.Seq <= s.Log.Seq:
		return s, false, nil
	}

	// The methods replace slices instead of modifying them, so a shallow copy is enough.
	next = s
	if err := next.applyChange(c); err != nil {
		return s, false, err
	}

	next.Log.Run, next.Log.Seq = c.Run, c.Seq

	return next, true, nil
}

func (s *State) applyChange(c Change) error {
	if c.Op == OpOpen || c.Op == OpInstallBegin {
		return s.beginRun(c)
	}

	if c.Run != s.Log.Run || c.Seq != s.Log.Seq+1 {
		return Reject(ErrStaleRun, "commit change %d of run %x: the log is at change %d of run %x", c.Seq, c.Run, s.Log.Seq, s.Log.Run)
	}

	switch installing := s.Log.Installing; {
	case c.Op == OpAppend && !installing:
		return s.appendLines(c)
	case c.Op == OpRotate && !installing:
		return s.checkVersion(c)
	case c.Op == OpInstallData && installing:
		return nil
	case c.Op == OpInstallEnd && installing && !s.Formatted() && c.Version > 0:
		s.Log = Log{Lineage: s.Epoch, Next: c.Version}
		s.UpToDate = slices.Clone(s.Replicas)

		return nil
	}

	return Reject(ErrMalformed, "commit change %d of run %x: operation %d is not valid now", c.Seq, c.Run, c.Op)
}

func (s *State) beginRun(c Change) error {
	s.Log.Installing = c.Op == OpInstallBegin

	switch {
	case c.Seq != 0:
		return Reject(ErrMalformed, "start run %x: its first change has number %d", c.Run, c.Seq)
	case s.Log.Installing && (s.Formatted() || s.Log.Lineage == s.Epoch):
		return Reject(ErrAlreadyFormatted, "install metadata in epoch %d: the metadata already exists", c.Epoch)
	case s.Log.Installing:
		return nil
	case !s.Formatted():
		return Reject(ErrNoConsent, "start run %x: the metadata does not exist yet", c.Run)
	}

	// A forced grant outdates the other replicas, but every voter can catch up from the log.
	s.UpToDate = slices.Clone(s.Replicas)

	return s.checkVersion(c)
}

func (s *State) appendLines(c Change) error {
	if len(c.Data) > 0 && c.Data[len(c.Data)-1] != '\n' {
		return Reject(ErrMalformed, "commit version %d: the last line is incomplete", c.Version)
	}

	if err := s.checkVersion(c); err != nil {
		return err
	}

	s.Log.Next += uint64(bytes.Count(c.Data, []byte{'\n'}))
	s.Log.Notes = c.Notes

	return nil
}

func (s *State) checkVersion(c Change) error {
	if c.Version != s.Log.Next {
		return Reject(ErrOldVersion, "commit at version %d: the changelog continues at version %d", c.Version, s.Log.Next)
	}

	return nil
}

// setReplicas makes the replicas follow Raft's voters, each of which has the changelog. A holder that is no longer a
// replica loses its epoch.
func (s *State) setReplicas(c Command) error {
	replicas := slices.Compact(slices.Sorted(slices.Values(c.Replicas)))
	if len(replicas) == 0 || replicas[0] == "" || s.Log.Lineage == 0 {
		return Reject(ErrMalformed, "set the replicas to %q: node names and a replicated changelog are required", c.Replicas)
	}

	s.Replicas, s.UpToDate = replicas, slices.Clone(replicas)

	if !s.IsReplica(s.Holder) {
		s.Holder, s.HoldMS = "", 0
	}

	if !s.IsReplica(s.Target) {
		s.Target = ""
	}

	return nil
}
