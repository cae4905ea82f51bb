package fsm

import "maps"

// checkHolder rejects a command unless it comes from the holder of the current epoch.
func (s *State) checkHolder(c Command) error {
	if c.Epoch != s.Epoch {
		return s.staleEpoch(c)
	}

	if s.Holder == "" || c.Node != s.Holder {
		return Reject(ErrNotHolder, "%s by %s: the holder of epoch %d is %q", c.Kind, c.Node, s.Epoch, s.Holder)
	}

	return nil
}

// checkObservation rejects a command unless it comes from the holder, refers to another replica, and is later than
// every recorded observation of that replica.
func (s *State) checkObservation(c Command) error {
	if err := s.checkHolder(c); err != nil {
		return err
	}

	if c.Peer == s.Holder {
		return Reject(ErrHolder, "%s %s: the command applies to the holder's peer, not to the holder", c.Kind, c.Peer)
	}

	if !s.IsReplica(c.Peer) {
		return Reject(ErrNotReplica, "%s %s: the node holds no replica; the replicas are on %q", c.Kind, c.Peer, s.Replicas)
	}

	if c.Seq <= s.Observed[c.Peer] {
		return Reject(ErrStaleObservation, "%s %s: observation %d is not later than the recorded observation %d", c.Kind, c.Peer, c.Seq, s.Observed[c.Peer])
	}

	return nil
}

// checkNextEpoch rejects a grant unless it was decided in the current epoch.
func (s *State) checkNextEpoch(c Command) error {
	if c.Epoch == 0 || c.Epoch-1 != s.Epoch {
		return s.staleEpoch(c)
	}

	return nil
}

func (s *State) staleEpoch(c Command) error {
	return Reject(ErrStaleEpoch, "%s by or for %s names epoch %d, but the current epoch is %d", c.Kind, c.Node, c.Epoch, s.Epoch)
}

// beginEpoch starts the command's epoch. It clears the requests and sequence numbers of the previous epoch. That is
// safe because a command from an earlier epoch is rejected for its epoch number.
func (s *State) beginEpoch(c Command) {
	s.Epoch, s.Holder, s.LastHolder = c.Epoch, c.Node, c.Node
	s.Target, s.HoldMS, s.HoldSeq, s.Observed, s.Discard = "", 0, 0, nil, ""
	s.Log.Run, s.Log.Seq, s.Log.Installing = 0, 0, false
}

// audit appends an operator command to the audit trail. It rejects a command without an author or a reason.
func (s *State) audit(c Command) error {
	if c.Who == "" || c.Why == "" {
		return Reject(ErrUnsigned, "%s: an author and a reason are required", c.Kind)
	}

	s.Audit = append(s.Audit, Audit{Kind: c.Kind, Node: c.Node, Epoch: c.Epoch, Who: c.Who, Why: c.Why, At: c.At})
	if extra := len(s.Audit) - maxAudit; extra > 0 {
		s.Audit = append([]Audit(nil), s.Audit[extra:]...)
	}

	return nil
}

// with returns a copy of m in which key is set to value. m may be nil.
func with[V any](m map[string]V, key string, value V) map[string]V {
	m = maps.Clone(m)
	if m == nil {
		m = map[string]V{}
	}

	m[key] = value

	return m
}
