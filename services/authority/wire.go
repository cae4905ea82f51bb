package authority

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/authority/lease"
)

// recordToWire and recordFromWire convert between the replicated state and its protobuf message, Record.

func recordToWire(s fsm.State) *antlerv1.Record {
	out := &antlerv1.Record{
		Phase: string(s.Phase), ConsentId: s.ConsentID, ClusterId: s.ClusterID, Replicas: s.Replicas,
		Epoch: s.Epoch, Holder: s.Holder, LastHolder: s.LastHolder, Target: s.Target,
		Hold: durationpb.New(s.HoldFor()), HoldSeq: s.HoldSeq,
		UpToDate: s.UpToDate, Observed: s.Observed, MetaVersion: s.MetaVersion, MetadataId: s.MetadataID,
		GiveUps: map[string]*antlerv1.GiveUp{}, Guards: map[string]*antlerv1.Guard{}, Discard: s.Discard,
		Consents: s.Consents, Moves: uint32(s.Moves), Profile: s.Profile, ProfileChange: s.ProfileChange,
	}

	for n, g := range s.Guards {
		out.Guards[n] = guardToWire(g)
	}

	for n, g := range s.GiveUps {
		out.GiveUps[n] = &antlerv1.GiveUp{Epoch: g.Epoch, Failed: g.Failed, Reason: g.Reason, Streak: int32(min(g.Streak, 1<<30))}
	}

	for _, a := range s.Audit {
		out.Audit = append(out.Audit, &antlerv1.Audit{Kind: string(a.Kind), Node: a.Node, Epoch: a.Epoch, Who: a.Who, Why: a.Why, At: a.At})
	}

	return out
}

func recordFromWire(r *antlerv1.Record) fsm.State {
	s := fsm.State{
		Phase: fsm.Phase(r.GetPhase()), ConsentID: r.GetConsentId(), ClusterID: r.GetClusterId(), Replicas: r.GetReplicas(),
		Epoch: r.GetEpoch(), Holder: r.GetHolder(), LastHolder: r.GetLastHolder(), Target: r.GetTarget(),
		HoldMS: r.GetHold().AsDuration().Milliseconds(), HoldSeq: r.GetHoldSeq(),
		UpToDate: r.GetUpToDate(), Observed: r.GetObserved(), MetaVersion: r.GetMetaVersion(), MetadataID: r.GetMetadataId(),
		Discard: r.GetDiscard(), Consents: r.GetConsents(), Moves: int(r.GetMoves()),
		Profile: r.GetProfile(), ProfileChange: r.GetProfileChange(),
		GiveUps: convertMap(r.GetGiveUps(), giveUpFromWire), Guards: convertMap(r.GetGuards(), guardFromWire),
	}

	for _, a := range r.GetAudit() {
		s.Audit = append(s.Audit, fsm.Audit{Kind: fsm.Kind(a.GetKind()), Node: a.GetNode(), Epoch: a.GetEpoch(), Who: a.GetWho(), Why: a.GetWhy(), At: a.GetAt()})
	}

	return s
}

func giveUpFromWire(g *antlerv1.GiveUp) fsm.GiveUp {
	return fsm.GiveUp{Epoch: g.GetEpoch(), Failed: g.GetFailed(), Reason: g.GetReason(), Streak: int(g.GetStreak())}
}

func guardToWire(g fsm.Guard) *antlerv1.Guard {
	return &antlerv1.Guard{Boot: g.Boot, Ttl: durationpb.New(g.TTL()), Dead: g.Dead}
}

func guardFromWire(g *antlerv1.Guard) fsm.Guard {
	return fsm.Guard{Boot: g.GetBoot(), TTLMS: g.GetTtl().AsDuration().Milliseconds(), Dead: g.GetDead()}
}

func reportToWire(r resources.Report) *antlerv1.NodeReport {
	return &antlerv1.NodeReport{
		Version:   r.Version,
		Services:  r.Services,
		Leaving:   r.Leaving,
		Addresses: r.Addresses, AddressError: r.AddressError, StateError: r.StateError, ClusterDigest: r.ClusterDigest,
		Guard: guardToWire(fsm.Guard(r.Guard)), Unheard: r.Unheard, ClockAhead: durationpb.New(r.ClockAhead),
		NotVoting: r.NotVoting, Unstable: r.Unstable, Profiles: r.Profiles,
		Replica: &antlerv1.ReplicaReport{
			Phase: r.Replica.Phase, Role: r.Replica.Role, Disk: r.Replica.Disk, Connection: r.Replica.Connection,
			PeerDisk: r.Replica.PeerDisk, Suspended: r.Replica.Suspended, SyncPercent: r.Replica.SyncPercent, Error: r.Replica.Error,
			SplitBrain: r.Replica.SplitBrain, Comparison: r.Replica.Comparison, Size: uint64(r.Replica.Size),
			MetaVersion: r.Replica.MetaVersion,
		},
		Master: &antlerv1.MasterReport{
			Phase: r.Master.Phase, Epoch: r.Master.Epoch, Answering: r.Master.Answering,
			MetaVersion: r.Master.MetaVersion, MetadataId: r.Master.MetadataID, Version: r.Master.Version,
			ReplicaFree: r.Master.ReplicaFree, TotalSpace: r.Master.TotalSpace, FreeSpace: r.Master.FreeSpace, Chunks: r.Master.Chunks,
			Chunkservers: int32(r.Master.Chunkservers), Restarts: int32(r.Master.Restarts), Error: r.Master.Error,
		},
		Metalogger: &antlerv1.Metalogger{MetaVersion: r.Metalogger.MetaVersion, LastChange: wallToWire(r.Metalogger.LastChange)},
		Follower:   followerToWire(r.Follower),
	}
}

func reportFromWire(r *antlerv1.NodeReport) resources.Report {
	replica, master := r.GetReplica(), r.GetMaster()

	return resources.Report{
		Version:   r.GetVersion(),
		Services:  r.GetServices(),
		Leaving:   r.GetLeaving(),
		Addresses: r.GetAddresses(), AddressError: r.GetAddressError(), StateError: r.GetStateError(), ClusterDigest: r.GetClusterDigest(),
		Guard: resources.Guard(guardFromWire(r.GetGuard())), Unheard: r.GetUnheard(), ClockAhead: r.GetClockAhead().AsDuration(),
		NotVoting: r.GetNotVoting(), Unstable: r.GetUnstable(), Profiles: r.GetProfiles(),
		Replica: resources.ReplicaReport{
			Phase: replica.GetPhase(), Role: replica.GetRole(), Disk: replica.GetDisk(), Connection: replica.GetConnection(),
			PeerDisk: replica.GetPeerDisk(), Suspended: replica.GetSuspended(), SyncPercent: replica.GetSyncPercent(), Error: replica.GetError(),
			SplitBrain: replica.GetSplitBrain(), Comparison: replica.GetComparison(), Size: int64(replica.GetSize()),
			MetaVersion: replica.GetMetaVersion(),
		},
		Master: resources.MasterReport{
			Phase: master.GetPhase(), Epoch: master.GetEpoch(), Answering: master.GetAnswering(),
			MetaVersion: master.GetMetaVersion(), MetadataID: master.GetMetadataId(), Version: master.GetVersion(),
			ReplicaFree: master.GetReplicaFree(), TotalSpace: master.GetTotalSpace(), FreeSpace: master.GetFreeSpace(), Chunks: master.GetChunks(),
			Chunkservers: int(master.GetChunkservers()), Restarts: int(master.GetRestarts()), Error: master.GetError(),
		},
		Metalogger: resources.MetaloggerReport{
			MetaVersion: r.GetMetalogger().GetMetaVersion(), LastChange: wallFromWire(r.GetMetalogger().GetLastChange()),
		},
		Follower: followerFromWire(r.GetFollower()),
	}
}

func followerToWire(f resources.FollowerStatusSpec) *antlerv1.Follower {
	if f.Phase == "" {
		return nil
	}

	return &antlerv1.Follower{Phase: string(f.Phase), MetaVersion: f.MetaVersion, Lag: f.Lag, LoadTime: durationpb.New(f.LoadTime), Error: f.Error}
}

func followerFromWire(f *antlerv1.Follower) resources.FollowerStatusSpec {
	return resources.FollowerStatusSpec{
		Phase: resources.FollowerPhase(f.GetPhase()), MetaVersion: f.GetMetaVersion(), Lag: f.GetLag(),
		LoadTime: f.GetLoadTime().AsDuration(), Error: f.GetError(),
	}
}

// viewToWire encodes the last contact as an age, because the nodes' clocks do not agree.
func viewToWire(name string, n lease.NodeView, now time.Time, alive bool) *antlerv1.MemberView {
	out := &antlerv1.MemberView{Name: name, Alive: alive}

	if !n.LastSeen.IsZero() {
		out.Age = durationpb.New(now.Sub(n.LastSeen))
		out.Report = reportToWire(n.Report)
	}

	return out
}

func wallToWire(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}

	return timestamppb.New(t)
}

// wallFromWire returns the zero time if the sender reported no time.
func wallFromWire(t *timestamppb.Timestamp) time.Time {
	if t == nil {
		return time.Time{}
	}

	return t.AsTime()
}

// convertMap converts each value of m. It returns nil for an empty map.
func convertMap[From, To any](m map[string]From, convert func(From) To) map[string]To {
	if len(m) == 0 {
		return nil
	}

	out := make(map[string]To, len(m))
	for key, value := range m {
		out[key] = convert(value)
	}

	return out
}
