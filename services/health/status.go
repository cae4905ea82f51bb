package health

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/timing"
)

// Status returns the cluster status as this node knows it.
func (v View) Status() *antlerv1.ClusterStatus {
	out := &antlerv1.ClusterStatus{
		Name:       v.Cluster.Name,
		Id:         v.Cluster.ID,
		AnsweredBy: v.Self,
		Time:       timestamppb.New(v.Now),
		Serving:    v.servingStatus(),
		Authority:  v.authorityStatus(),
		Space:      v.Space(),
		Nodes:      v.nodeStatuses(),
		Problems:   v.Problems(),

		Replication: string(v.Cluster.Replication()),
		Timing: &antlerv1.Timing{
			Profile: cmp.Or(v.Authority.TimingProfile, timing.NoProfile), Profiles: timing.ProfileNames(),
			Lease: durationpb.New(v.Authority.LeaseTTL), GrantWait: durationpb.New(v.Authority.GrantWait),
		},
	}

	out.Health = healthOf(out)

	return out
}

func healthOf(c *antlerv1.ClusterStatus) antlerv1.Health {
	switch {
	case c.Serving.Node == "":
		return antlerv1.Health_HEALTH_DOWN
	case len(c.Problems) > 0:
		return antlerv1.Health_HEALTH_DEGRADED
	default:
		return antlerv1.Health_HEALTH_OK
	}
}

func (v View) servingStatus() *antlerv1.Serving {
	node := v.ActiveNode()
	report := v.Reports[v.Authority.Holder].Report
	master := report.Master

	out := &antlerv1.Serving{
		Node:          node,
		Epoch:         v.Authority.Epoch,
		Phase:         master.Phase,
		MetaVersion:   master.MetaVersion,
		MasterVersion: master.Version,
		Restarts:      uint32(master.Restarts),
	}

	if node == "" {
		return out
	}

	out.Addresses = report.Addresses
	if node == v.Self && !v.ActiveSince.IsZero() {
		out.Since = timestamppb.New(v.ActiveSince)
	}

	return out
}

func (v View) authorityStatus() *antlerv1.Authority {
	out := &antlerv1.Authority{
		Formed:   v.Authority.Formatted,
		Quorum:   v.Authority.HaveQuorum,
		Leader:   v.Authority.Leader,
		Epoch:    v.Authority.Epoch,
		Holder:   v.Authority.Holder,
		UpToDate: v.Authority.UpToDate,
	}

	for _, voter := range v.Cluster.Voters() {
		out.Voters++

		if v.Votes(voter) {
			out.VotersAlive++
		}
	}

	return out
}

func (v View) nodeStatuses() []*antlerv1.NodeStatus {
	var nodes []*antlerv1.NodeStatus
	for _, member := range v.Cluster.Nodes {
		nodes = append(nodes, v.NodeStatus(member))
	}

	return nodes
}

// findNode returns the status of the named node, or nil.
func findNode(nodes []*antlerv1.NodeStatus, name string) *antlerv1.NodeStatus {
	for _, node := range nodes {
		if node.GetName() == name {
			return node
		}
	}

	return nil
}

// NodeStatus returns the status of one node.
func (v View) NodeStatus(member config.Member) *antlerv1.NodeStatus {
	report := v.Reports[member.Name]

	out := &antlerv1.NodeStatus{
		Name:         member.Name,
		Address:      member.Address.String(),
		Alive:        report.Alive,
		Leader:       v.Authority.HaveQuorum && v.Authority.Leader == member.Name,
		Serving:      v.ActiveNode() == member.Name,
		ServicesDown: servicesDown(report.Report),
		Version:      report.Report.Version,
		K3S:          v.k3sStatus(member.Name),
		NotVoting:    v.notVoting(member),
		Joining:      v.Joining(member),
		Unstable:     report.Alive && report.Report.Unstable,
		Leaving:      report.Alive && report.Report.Leaving,
	}

	if !report.Alive {
		out.LastHeard = Timestamp(report.LastSeen)
	}

	for _, role := range member.Roles {
		out.Roles = append(out.Roles, string(role))
	}

	if member.Name == v.Self {
		out.Error = v.Authority.Error
		out.Leaving, out.StalePods = out.Leaving || v.Authority.Leaving, v.stalePods()
	}

	if member.Has(config.RoleMetalogger) {
		logger := report.Report.Metalogger
		out.Metalogger = &antlerv1.Metalogger{MetaVersion: logger.MetaVersion, LastChange: Timestamp(logger.LastChange)}
	}

	if f := report.Report.Follower; f.Phase != "" && report.Alive {
		out.Follower = &antlerv1.Follower{
			Phase: string(f.Phase), MetaVersion: f.MetaVersion, Lag: f.Lag, LoadTime: durationpb.New(f.LoadTime), Error: f.Error,
		}
	}

	if v.HoldsReplica(member) {
		r := report.Report.Replica
		out.Replica = &antlerv1.Replica{
			Phase: r.Phase, Role: r.Role, Disk: r.Disk, Connection: r.Connection,
			SyncPercent: r.SyncPercent, Suspended: r.Suspended, Error: r.Error, Comparison: r.Comparison,
			UpToDate: slices.Contains(v.Authority.UpToDate, member.Name), MetaVersion: r.MetaVersion,
		}
	}

	return out
}

// Space returns the storage figures that the active master reports. They are zero if there is none.
func (v View) Space() *antlerv1.Space {
	master := v.Reports[v.ActiveNode()].Report.Master

	return &antlerv1.Space{
		TotalBytes:           master.TotalSpace,
		FreeBytes:            master.FreeSpace,
		Chunks:               master.Chunks,
		Chunkservers:         uint32(master.Chunkservers),
		ChunkserversExpected: uint32(len(v.Cluster.WithRole(config.RoleChunkserver))),
	}
}

// servicesDown returns the sorted names of the services that should run but do not, including those that are starting.
func servicesDown(report resources.Report) []string {
	var down []string

	for name, state := range report.Services {
		if state != resources.ContainerRunning && state != resources.ContainerStandby {
			down = append(down, name)
		}
	}

	slices.Sort(down)

	return down
}

// Timestamp converts a time for the API, where the zero time is an unset field.
func Timestamp(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}

	return timestamppb.New(t)
}
