package authority

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// Reporter receives this node's report. Authority implements it.
type Reporter interface {
	Report(r resources.Report)
}

// ReportController builds this node's report from ReplicaStatus, MasterStatus, ContainerStatus, AddressStatus,
// StateDiskStatus, MetaloggerStatus and FollowerStatus. The report goes to the leader with each renewal.
type ReportController struct {
	Authority Reporter
	// Version is the version of antlerd.
	Version string
	// ClusterDigest is the digest of the configuration's cluster section.
	ClusterDigest string
}

// Name implements controller.Controller.
func (c *ReportController) Name() string { return "authority.ReportController" }

// Inputs implements controller.Controller.
func (c *ReportController) Inputs() []controller.Input {
	return []controller.Input{
		safe.Input[*resources.ReplicaStatus](controller.InputWeak),
		safe.Input[*resources.MasterStatus](controller.InputWeak),
		safe.Input[*resources.ContainerStatus](controller.InputWeak),
		safe.Input[*resources.AddressStatus](controller.InputWeak),
		safe.Input[*resources.StateDiskStatus](controller.InputWeak),
		safe.Input[*resources.MetaloggerStatus](controller.InputWeak),
		safe.Input[*resources.FollowerStatus](controller.InputWeak),
	}
}

// Outputs implements controller.Controller.
func (c *ReportController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *ReportController) Run(ctx context.Context, r controller.Runtime, _ *zap.Logger) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		}

		report, err := BuildReport(ctx, r, c.Version)
		if err != nil {
			return err
		}

		report.ClusterDigest = c.ClusterDigest
		c.Authority.Report(report)
		r.ResetRestartBackoff()
	}
}

// BuildReport builds this node's report from its resources.
func BuildReport(ctx context.Context, r controller.Reader, version string) (resources.Report, error) {
	report := resources.Report{Version: version, Services: map[string]string{}}

	replica, err := resources.Spec[*resources.ReplicaStatus](ctx, r, resources.ReplicaStatusID)
	if err != nil {
		return report, err
	}

	if replica != nil {
		report.Replica = replicaReport(*replica)
	}

	master, err := resources.Spec[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
	if err != nil {
		return report, err
	}

	if master != nil {
		report.Master = masterReport(*master)
	}

	processes, err := safe.ReaderListAll[*resources.ContainerStatus](ctx, r)
	if err != nil {
		return report, fmt.Errorf("list container statuses: %w", err)
	}

	for p := range processes.All() {
		report.Services[p.Metadata().ID()] = p.TypedSpec().State()
	}

	floating, err := resources.Spec[*resources.AddressStatus](ctx, r, resources.AddressStatusID)
	if err != nil {
		return report, err
	}

	if floating != nil {
		report.Addresses, report.AddressError = floating.Held, floating.Error
	}

	disk, err := resources.Spec[*resources.StateDiskStatus](ctx, r, resources.StateDiskStatusID)
	if err != nil {
		return report, err
	}

	if disk != nil {
		report.StateError = disk.Error
	}

	metalogger, err := resources.Spec[*resources.MetaloggerStatus](ctx, r, resources.MetaloggerStatusID)
	if err != nil {
		return report, err
	}

	if metalogger != nil {
		report.Metalogger = resources.MetaloggerReport{MetaVersion: metalogger.MetaVersion, LastChange: metalogger.LastChange}
	}

	follower, err := resources.Spec[*resources.FollowerStatus](ctx, r, resources.FollowerStatusID)
	if follower != nil {
		report.Follower = *follower
	}

	return report, err
}

func replicaReport(s resources.ReplicaStatusSpec) resources.ReplicaReport {
	return resources.ReplicaReport{
		Phase: string(s.Phase), Role: string(s.Role), Disk: s.Disk, Connection: s.Connection, PeerDisk: s.PeerDisk,
		Suspended: s.Suspended, SyncPercent: s.SyncPercent, Error: s.Error,
		SplitBrain: s.SplitBrain, Comparison: string(s.Comparison), Size: s.Size, MetaVersion: s.MetaVersion,
	}
}

func masterReport(s resources.MasterStatusSpec) resources.MasterReport {
	return resources.MasterReport{
		Phase: string(s.Phase), Epoch: s.Epoch, Answering: s.Answering, MetaVersion: s.MetaVersion, MetadataID: s.MetadataID,
		Version: s.Version, ReplicaFree: s.ReplicaFree, TotalSpace: s.TotalSpace, FreeSpace: s.FreeSpace, Chunks: s.Chunks,
		Chunkservers: s.Chunkservers, Restarts: s.Restarts, Error: s.Error,
	}
}
