package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/eventlog"
)

// View is the state of the cluster as one node knows it at one moment.
type View struct {
	Cluster config.Cluster
	// Self is the name of that node.
	Self      string
	Now       time.Time
	Authority resources.AuthorityStatusSpec
	// Reports has the report of each node. The local one is built from local resources, which are newer than the report
	// that was last sent to the leader.
	Reports map[string]resources.NodeReportSpec

	// The remaining fields are local: nodes do not report them to each other.

	Address resources.AddressStatusSpec
	// Storage comes from the local master, and is zero unless that is active.
	Storage resources.MooseFSStatusSpec
	Stores  map[string]resources.ChunkStoreStatusSpec
	Modules map[string]resources.ModuleStatusSpec
	Mounts  map[string]resources.MountStatusSpec
	// Pods has the pods with mounted volumes, by UID.
	Pods map[string]resources.PodMountStatusSpec
	// Provisioner and K3s are nil unless they are configured.
	Provisioner *resources.ProvisionerStatusSpec
	K3s         *resources.K3sStatusSpec
	Watchdog    resources.WatchdogStatusSpec
	Backup      resources.BackupStatusSpec
	// ActiveSince is when the local master first responded in the current epoch. It is zero if it has not, or if the
	// time is unknown.
	ActiveSince time.Time
	// CertificateExpiry is when the node's certificate expires.
	CertificateExpiry time.Time
}

// Local holds the inputs of Read that are not resources.
type Local struct {
	Config *config.Config
	// Report is the node's current report, as the authority builds it.
	Report            resources.Report
	Events            *eventlog.Log
	Now               time.Time
	CertificateExpiry time.Time
}

// Read returns the view of the node that owns the resources in st.
func Read(ctx context.Context, st state.State, local Local) (View, error) {
	v := View{Cluster: local.Config.Cluster, Self: local.Config.Node.Name, Now: local.Now, CertificateExpiry: local.CertificateExpiry}

	authority, err := resources.Spec[*resources.AuthorityStatus](ctx, st, resources.AuthorityStatusID)
	if err != nil {
		return v, err
	}

	v.Authority = orZero(authority)

	v.Reports, err = specsByID[*resources.NodeReport](ctx, st)
	if err != nil {
		return v, fmt.Errorf("list node reports: %w", err)
	}

	// The authority adds these fields when it sends the report; no other resource has them.
	sent, report := v.Reports[v.Self].Report, local.Report
	report.ClockAhead, report.Unheard, report.Unstable = sent.ClockAhead, sent.Unheard, sent.Unstable
	v.Reports[v.Self] = resources.NodeReportSpec{Alive: true, LastSeen: local.Now, Report: report}

	if event, found := local.Events.Last(events.MetadataMasterAnswering, v.Authority.Epoch); found {
		v.ActiveSince = event.Time
	}

	err = v.readLocal(ctx, st)

	return v, err
}

// readLocal reads the resources that nodes do not report to each other.
func (v *View) readLocal(ctx context.Context, st state.State) error {
	address, addressErr := resources.Spec[*resources.AddressStatus](ctx, st, resources.AddressStatusID)
	storage, storageErr := resources.Spec[*resources.MooseFSStatus](ctx, st, resources.MooseFSStatusID)
	watchdog, watchdogErr := resources.Spec[*resources.WatchdogStatus](ctx, st, resources.WatchdogStatusID)
	backup, backupErr := resources.Spec[*resources.BackupStatus](ctx, st, resources.BackupStatusID)
	provisioner, provisionerErr := resources.Spec[*resources.ProvisionerStatus](ctx, st, resources.ProvisionerStatusID)
	k3s, k3sErr := resources.Spec[*resources.K3sStatus](ctx, st, resources.K3sStatusID)

	err := cmp.Or(addressErr, storageErr, watchdogErr, backupErr, provisionerErr, k3sErr)
	if err != nil {
		return err
	}

	v.Address, v.Storage, v.Watchdog, v.Backup = orZero(address), orZero(storage), orZero(watchdog), orZero(backup)
	v.Provisioner, v.K3s = provisioner, k3s

	v.Stores, err = specsByID[*resources.ChunkStoreStatus](ctx, st)
	if err != nil {
		return fmt.Errorf("list chunk stores: %w", err)
	}

	v.Mounts, err = specsByID[*resources.MountStatus](ctx, st)
	if err != nil {
		return fmt.Errorf("list mounts: %w", err)
	}

	v.Pods, err = specsByID[*resources.PodMountStatus](ctx, st)
	if err != nil {
		return fmt.Errorf("list pod mounts: %w", err)
	}

	v.Modules, err = specsByID[*resources.ModuleStatus](ctx, st)
	if err != nil {
		return fmt.Errorf("list kernel modules: %w", err)
	}

	return nil
}

// specsByID returns the specs of all resources of type R.
func specsByID[R interface {
	meta.ResourceWithRD
	TypedSpec() *S
}, S any](ctx context.Context, st state.State) (map[resource.ID]S, error) {
	list, err := safe.StateListAll[R](ctx, st)
	if err != nil {
		return nil, err
	}

	specs := map[resource.ID]S{}
	for item := range list.All() {
		specs[item.Metadata().ID()] = *item.TypedSpec()
	}

	return specs, nil
}

func orZero[T any](p *T) (value T) {
	if p != nil {
		value = *p
	}

	return value
}

// IsActive reports whether the node holds the current epoch, is reachable, and its master is serving in that epoch.
func (v View) IsActive(node string) bool {
	report := v.Reports[node]

	return node != "" && v.Authority.Holder == node && report.Alive &&
		report.Report.Master.Phase == string(resources.MasterPhaseServing) && report.Report.Master.Epoch == v.Authority.Epoch
}

// ActiveNode returns the node with the active master, or "".
func (v View) ActiveNode() string {
	if v.IsActive(v.Authority.Holder) {
		return v.Authority.Holder
	}

	return ""
}

// HoldsReplica reports whether the node holds a metadata replica according to the replicated state. Before bootstrap,
// the configuration decides.
func (v View) HoldsReplica(member config.Member) bool {
	if len(v.Authority.Replicas) == 0 {
		return member.Has(config.RoleMetadata)
	}

	return slices.Contains(v.Authority.Replicas, member.Name)
}

// Joining reports whether the node is configured to hold a replica, and waits for `antlerctl voters` to add it.
func (v View) Joining(member config.Member) bool {
	return v.Cluster.VotersAreReplicas() && member.Has(config.RoleMetadata) && !v.HoldsReplica(member)
}

// Votes reports whether the voter is reachable and takes part in Raft.
func (v View) Votes(voter config.Member) bool {
	return v.Reports[voter.Name].Alive && v.notVoting(voter) == "" && !v.Joining(voter)
}

// notVoting returns why a reachable voter does not take part in Raft, or "".
func (v View) notVoting(member config.Member) string {
	switch report := v.Reports[member.Name]; {
	case !member.Voter() || !report.Alive:
		return ""
	case member.Name != v.Self:
		return report.Report.NotVoting
	case v.Authority.Voting:
		return ""
	default:
		return cmp.Or(v.Authority.Error, "it has not joined the quorum yet")
	}
}

// ReplicaNodes returns the nodes that hold a replica, in the order of the configuration.
func (v View) ReplicaNodes() []config.Member {
	return slices.DeleteFunc(slices.Clone(v.Cluster.Nodes), func(m config.Member) bool { return !v.HoldsReplica(m) })
}

// ConfiguredReplicas returns the sorted names of the nodes with the metadata role.
func (v View) ConfiguredReplicas() []string {
	var names []string
	for _, member := range v.Cluster.WithRole(config.RoleMetadata) {
		names = append(names, member.Name)
	}

	slices.Sort(names)

	return names
}

// PendingReplicaMove returns the nodes that hold a replica but are not configured to, and the reverse.
func (v View) PendingReplicaMove() (from, to []string) {
	without := func(all, some []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(node string) bool { return slices.Contains(some, node) })
	}

	configured := v.ConfiguredReplicas()

	return without(v.Authority.Replicas, configured), without(configured, v.Authority.Replicas)
}

// ChunkserverConnections maps each node whose chunkserver the local master knows to whether it is connected.
func (v View) ChunkserverConnections() map[string]bool {
	connected := map[string]bool{}
	for _, chunkserver := range v.Storage.Chunkservers {
		connected[chunkserver.Node] = connected[chunkserver.Node] || chunkserver.Connected
	}

	return connected
}
