package fsm

import (
	"slices"

	"antler/api/constants"
)

// Safety argument for the state machine. (Package lease shows that a holder stops before the next one starts.)
//
//  1. An epoch has one holder. Grant creates exactly the next epoch, so the second of two grants decided in the same
//     epoch is rejected.
//  2. A holder has every acknowledged write, because Grant requires the node to be in UpToDate. The replicas enter
//     UpToDate together, blank and therefore identical. While a replica is in UpToDate, the holder's DRBD acknowledges
//     only writes that are on both replicas. If it loses the peer, I/O stays frozen until Outdate has removed the peer
//     from UpToDate.
//  3. A replica returns to UpToDate only through MarkUpToDate, which the holder of the current epoch proposes for an
//     observation later than the last Outdate. The sequence number is taken before the kernel is queried. The
//     comparison restarts with each epoch, within which all numbers come from one node. Without the number, a delayed
//     MarkUpToDate could be applied after the Outdate that followed it, and a replica could serve without the writes
//     that were acknowledged after the link was cut.
//  4. A former holder cannot change the state, because each of its commands names its epoch.
//  5. Only the operator can violate 2 (ForceGrant), start older metadata (AcceptVersion) or do both (Restore), and
//     each of these is audited. Discard violates nothing: the discarded writes are on a replica that is not in
//     UpToDate.
//  6. MoveReplica removes a replica as Outdate does, but permanently. The removed disk may return. DRBD would then
//     compare the history of the two disks, which does not reflect what the holder and a third replica have written
//     since. A moved replica therefore needs a new consent (State.ConsentFor).

// Apply returns the state after the command, or the unchanged state and a Rejection. It is defined for every command
// in every state, and never panics.
func (s State) Apply(c Command) (State, error) {
	next := s.Clone()
	if err := next.apply(c); err != nil {
		return s, err
	}

	return next, nil
}

func (s *State) apply(c Command) error {
	if c.Kind == KindConsent {
		return s.consent(c)
	}

	if s.Phase == PhaseNone {
		return Reject(ErrNoConsent, "%s: the cluster is not formed yet", c.Kind)
	}

	switch c.Kind {
	case KindFormatted:
		return s.formatted(c)
	case KindGrant:
		return s.grant(c)
	case KindRelease:
		return s.release(c)
	case KindHold:
		return s.hold(c)
	case KindOutdate:
		return s.outdate(c)
	case KindMarkUpToDate:
		return s.markUpToDate(c)
	case KindSetTarget:
		return s.setTarget(c)
	case KindClearTarget:
		return s.clearTarget(c)
	case KindRecordVersion:
		return s.recordVersion(c)
	case KindAcceptVersion:
		return s.acceptVersion(c)
	case KindForceGrant:
		return s.forceGrant(c)
	case KindRestore:
		return s.restore(c)
	case KindDiscard:
		return s.discard(c)
	case KindMoveReplica:
		return s.moveReplica(c)
	case KindSetReplicas:
		return s.setReplicas(c)
	case KindGuard:
		return s.guard(c)
	case KindDead:
		return s.dead(c)
	case KindSetProfile:
		return s.setProfile(c)
	case KindSettleProfile:
		return s.settleProfile(c)
	case KindReplaceStore:
		// Only the audit trail changes. The voters are in Raft's configuration.
		return s.audit(c)
	}

	return Reject(ErrUnknownCommand, "unknown command %q: upgrade this node", c.Kind)
}

// consent starts the bootstrap of the cluster, with blank and therefore identical replicas.
func (s *State) consent(c Command) error {
	if s.Phase != PhaseNone {
		return Reject(ErrAlreadyConsented, "consent %s: the cluster already has consent %s", c.ConsentID, s.ConsentID)
	}

	replicas := slices.Compact(slices.Sorted(slices.Values(c.Replicas)))
	if c.ConsentID == "" || len(replicas) == 0 || len(replicas) != len(c.Replicas) || replicas[0] == "" {
		return Reject(ErrMalformed, "consent %q: an ID and distinct replicas are required, got replicas %q", c.ConsentID, c.Replicas)
	}

	s.Phase, s.ConsentID, s.ClusterID = PhaseForming, c.ConsentID, c.ClusterID
	s.Replicas, s.UpToDate = replicas, slices.Clone(replicas)
	s.Profile = c.Profile

	return nil
}

// formatted completes the bootstrap: the holder has created the file system and the metadata.
func (s *State) formatted(c Command) error {
	if err := s.checkHolder(c); err != nil {
		return err
	}

	if s.Phase == PhaseFormed {
		return Reject(ErrAlreadyFormatted, "record formatting by %s: the file system and the metadata already exist", c.Node)
	}

	s.Phase = PhaseFormed

	return nil
}

// grant starts the next epoch. The command's epoch number makes it a compare-and-swap on the epoch in which it was
// decided.
func (s *State) grant(c Command) error {
	if err := s.checkNextEpoch(c); err != nil {
		return err
	}

	if !s.IsUpToDate(c.Node) {
		return Reject(ErrNotUpToDate, "grant epoch %d to %s: its replica may lack acknowledged writes; the up-to-date replicas are %q", c.Epoch, c.Node, s.UpToDate)
	}

	s.beginEpoch(c)

	return nil
}

// release records that the holder has stopped serving and will not serve again in this epoch.
func (s *State) release(c Command) error {
	if err := s.checkHolder(c); err != nil {
		return err
	}

	if c.Seq < s.HoldSeq {
		return Reject(ErrStaleObservation, "release epoch %d: request %d is older than the recorded hold request %d", c.Epoch, c.Seq, s.HoldSeq)
	}

	streak := 0
	if c.Failed {
		streak = s.GiveUps[c.Node].Streak + 1
	}

	s.Holder, s.HoldMS = "", 0
	s.GiveUps = with(s.GiveUps, c.Node, GiveUp{Epoch: c.Epoch, Failed: c.Failed, Reason: c.Reason, Streak: streak})

	return nil
}

// hold delays the next grant, for a planned restart of antlerd on the holder. A hold of 0 clears it. The hold is
// replicated because the next leader must wait too. It has a sequence number so that a delayed request to clear an
// earlier hold cannot clear a later one.
func (s *State) hold(c Command) error {
	if err := s.checkHolder(c); err != nil {
		return err
	}

	if c.HoldMS < 0 || c.HoldMS > constants.MaxHold.Milliseconds() {
		return Reject(ErrHoldTooLong, "hold epoch %d for %d ms: the hold must be between 0 and %s", c.Epoch, c.HoldMS, constants.MaxHold)
	}

	if c.Seq <= s.HoldSeq {
		return Reject(ErrStaleObservation, "hold epoch %d: request %d is not later than the recorded request %d", c.Epoch, c.Seq, s.HoldSeq)
	}

	s.HoldMS, s.HoldSeq = c.HoldMS, c.Seq

	return nil
}

// outdate removes a replica from UpToDate. From now on, writes are acknowledged without it.
func (s *State) outdate(c Command) error {
	if err := s.checkObservation(c); err != nil {
		return err
	}

	s.Observed = with(s.Observed, c.Peer, c.Seq)
	s.UpToDate = slices.DeleteFunc(s.UpToDate, func(n string) bool { return n == c.Peer })

	if s.Target == c.Peer {
		s.Target = ""
	}

	return nil
}

// markUpToDate adds a replica to UpToDate. DRBD has reported to the holder that the replica has every write, and again
// acknowledges no write without it.
func (s *State) markUpToDate(c Command) error {
	if err := s.checkObservation(c); err != nil {
		return err
	}

	s.Observed = with(s.Observed, c.Peer, c.Seq)

	if s.Discard == c.Peer {
		s.Discard = ""
	}

	s.UpToDate = slices.Compact(slices.Sorted(slices.Values(append(s.UpToDate, c.Peer))))

	return nil
}

// setTarget requests a switchover to Node.
func (s *State) setTarget(c Command) error {
	switch {
	case c.Epoch != s.Epoch:
		return s.staleEpoch(c)
	case !s.IsReplica(c.Node):
		return Reject(ErrNotReplica, "switch over to %s: the node holds no replica; the replicas are on %q", c.Node, s.Replicas)
	case c.Node == s.Holder:
		return Reject(ErrHolder, "switch over to %s: the node already holds epoch %d", c.Node, s.Epoch)
	case !s.IsUpToDate(c.Node):
		return Reject(ErrNotUpToDate, "switch over to %s: its replica is not up to date: wait for the resync to finish", c.Node)
	}

	s.Target = c.Node

	return nil
}

// clearTarget cancels the switchover request.
func (s *State) clearTarget(c Command) error {
	if c.Epoch != s.Epoch {
		return s.staleEpoch(c)
	}

	s.Target = ""

	return nil
}

// recordVersion records the highest metadata version served. The holder is evidently serving, so its failure streak is
// reset.
func (s *State) recordVersion(c Command) error {
	if err := s.checkHolder(c); err != nil {
		return err
	}

	if c.MetaVersion < s.MetaVersion {
		return Reject(ErrOldVersion, "%s serves metadata version %d, but version %d was served before: stop it and see \"antlerctl metadata sources\"", c.Node, c.MetaVersion, s.MetaVersion)
	}

	if s.MetadataID != 0 && c.MetadataID != s.MetadataID {
		return Reject(ErrForeignMetadata, "%s serves metadata ID %x, but this cluster's ID is %x: stop it and see \"antlerctl metadata sources\"", c.Node, c.MetadataID, s.MetadataID)
	}

	s.MetaVersion, s.MetadataID = c.MetaVersion, c.MetadataID

	if g, ok := s.GiveUps[c.Node]; ok {
		g.Streak = 0
		s.GiveUps = with(s.GiveUps, c.Node, g)
	}

	return nil
}

// acceptVersion records the operator's decision that older or foreign metadata may be started.
func (s *State) acceptVersion(c Command) error {
	if c.Epoch != s.Epoch {
		return s.staleEpoch(c)
	}

	if err := s.audit(c); err != nil {
		return err
	}

	s.MetaVersion, s.MetadataID = c.MetaVersion, c.MetadataID

	return nil
}

// forceGrant records the operator's decision to grant the next epoch to Node, and to lose the writes that only other
// replicas have.
func (s *State) forceGrant(c Command) error {
	if err := s.checkNextEpoch(c); err != nil {
		return err
	}

	if !s.IsReplica(c.Node) {
		return Reject(ErrNotReplica, "force-grant epoch %d to %s: the node holds no replica; the replicas are on %q", c.Epoch, c.Node, s.Replicas)
	}

	if err := s.audit(c); err != nil {
		return err
	}

	s.beginEpoch(c)
	s.UpToDate = []string{c.Node}

	return nil
}

// restore records the operator's decision to discard all replicas in favor of metadata of the given version, which is
// available on Node. The cluster returns to PhaseForming. Until Formatted, the node may create a file system, on a
// blank device only, and writes only that metadata to it.
func (s *State) restore(c Command) error {
	if c.MetaVersion == 0 || c.MetadataID == 0 {
		return Reject(ErrMalformed, "restore on %s: the metadata version and ID are required", c.Node)
	}

	if err := s.forceGrant(c); err != nil {
		return err
	}

	s.Phase, s.MetaVersion, s.MetadataID = PhaseForming, c.MetaVersion, c.MetadataID

	return nil
}

// discard records the operator's decision to discard the writes that only this replica has, and to resync it from the
// holder. The decision applies to the current epoch only, in which the node cannot make new writes of its own.
func (s *State) discard(c Command) error {
	switch {
	case c.Epoch != s.Epoch:
		return s.staleEpoch(c)
	case !s.IsReplica(c.Node):
		return Reject(ErrNotReplica, "discard the changes on %s: the node holds no replica; the replicas are on %q", c.Node, s.Replicas)
	case s.Holder == "":
		return Reject(ErrNotHolder, "discard the changes on %s: epoch %d has no holder to resync from", c.Node, s.Epoch)
	case c.Node == s.LastHolder || c.Node == s.Holder:
		return Reject(ErrHolder, "discard the changes on %s: the node holds epoch %d", c.Node, s.Epoch)
	case s.IsUpToDate(c.Node):
		return Reject(ErrUpToDate, "discard the changes on %s: its replica has every acknowledged write", c.Node)
	}

	if err := s.audit(c); err != nil {
		return err
	}

	s.Discard = c.Node

	return nil
}

// moveReplica records the operator's decision to move the replica from Peer to Node. The new replica is resynced from
// the holder.
func (s *State) moveReplica(c Command) error {
	switch {
	case c.Epoch != s.Epoch:
		return s.staleEpoch(c)
	case c.Node == "" || c.ConsentID == "":
		return Reject(ErrMalformed, "move the replica of %s to %q: a destination node and a consent ID are required", c.Peer, c.Node)
	case !s.IsReplica(c.Peer):
		return Reject(ErrNotReplica, "move the replica of %s: the node holds no replica; the replicas are on %q", c.Peer, s.Replicas)
	case s.IsReplica(c.Node):
		return Reject(ErrReplica, "move the replica of %s to %s: the destination already holds a replica", c.Peer, c.Node)
	case s.Holder == "" || !s.Formatted():
		return Reject(ErrNotHolder, "move the replica of %s: there is no active node to resync the new replica from", c.Peer)
	case c.Peer == s.Holder:
		return Reject(ErrHolder, "move the replica of %s: the node holds epoch %d: switch over first", c.Peer, s.Epoch)
	}

	if err := s.audit(c); err != nil {
		return err
	}

	isPeer := func(n string) bool { return n == c.Peer }

	s.Replicas = slices.Sorted(slices.Values(append(slices.DeleteFunc(s.Replicas, isPeer), c.Node)))
	s.UpToDate = slices.DeleteFunc(s.UpToDate, isPeer)
	s.Consents = with(s.Consents, c.Node, c.ConsentID)
	s.Moves++

	delete(s.Consents, c.Peer)

	if s.Target == c.Peer {
		s.Target = ""
	}

	if s.Discard == c.Peer {
		s.Discard = ""
	}

	return nil
}
