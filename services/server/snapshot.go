package server

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/authority"
)

// snapshot is what this node knows at one moment.
type snapshot struct {
	cluster   config.Cluster
	self      string
	now       time.Time
	authority resources.AuthorityStatusSpec
	// reports of all nodes. This node's own is put together from its resources,
	// which are newer than what it last told the leader.
	reports map[string]resources.NodeReportSpec
	address resources.AddressStatusSpec
	// storage is what this node's master says; zero where none serves.
	storage resources.MooseFSStatusSpec
	// stores and modules are this node's own.
	stores  map[string]resources.ChunkStoreStatusSpec
	modules map[string]resources.ModuleStatusSpec
	// provisioner is this node's own; nil where none is configured.
	provisioner *resources.ProvisionerStatusSpec
	// k3s is this node's own; nil where none is configured.
	k3s *resources.K3sStatusSpec
	// watchdog is this node's own.
	watchdog resources.WatchdogStatusSpec
	// backup is what has come of this node's backups.
	backup resources.BackupStatusSpec
	// since when this node's master answers in the current epoch; zero when it
	// doesn't or isn't known.
	since time.Time
	// certificateEnds is when this node's certificate does.
	certificateEnds time.Time
}

func (s *Server) snapshot(ctx context.Context) (snapshot, error) {
	out := snapshot{
		cluster:         s.options.Config.Cluster,
		self:            s.options.Config.Node.Name,
		now:             s.options.Now(),
		reports:         map[string]resources.NodeReportSpec{},
		stores:          map[string]resources.ChunkStoreStatusSpec{},
		modules:         map[string]resources.ModuleStatusSpec{},
		certificateEnds: s.certificateEnds,
	}

	status, err := resources.Spec[*resources.AuthorityStatus](ctx, s.options.State, resources.AuthorityStatusID)
	if err != nil {
		return out, err
	}

	if status != nil {
		out.authority = *status
	}

	reports, err := safe.StateListAll[*resources.NodeReport](ctx, s.options.State)
	if err != nil {
		return out, fmt.Errorf("list the nodes' reports: %w", err)
	}

	for report := range reports.All() {
		out.reports[report.Metadata().ID()] = *report.TypedSpec()
	}

	own, err := s.ownReport(ctx)
	if err != nil {
		return out, err
	}

	// What the authority has filled in only it knows.
	told := out.reports[out.self].Report
	own.Report.ClockAhead, own.Report.Unheard = told.ClockAhead, told.Unheard
	out.reports[out.self] = own

	err = s.ownParts(ctx, &out)
	if err != nil {
		return out, err
	}

	if event, found := s.options.Events.Last(events.MetadataMasterAnswering, out.authority.Epoch); found {
		out.since = event.Time
	}

	return out, nil
}

// ownParts reads what nodes don't tell each other: only they know it.
func (s *Server) ownParts(ctx context.Context, out *snapshot) error {
	held, err := resources.Spec[*resources.AddressStatus](ctx, s.options.State, resources.AddressStatusID)
	if err != nil {
		return err
	}

	if held != nil {
		out.address = *held
	}

	storage, err := resources.Spec[*resources.MooseFSStatus](ctx, s.options.State, resources.MooseFSStatusID)
	if err != nil {
		return err
	}

	if storage != nil {
		out.storage = *storage
	}

	out.provisioner, err = resources.Spec[*resources.ProvisionerStatus](ctx, s.options.State, resources.ProvisionerStatusID)
	if err != nil {
		return err
	}

	out.k3s, err = resources.Spec[*resources.K3sStatus](ctx, s.options.State, resources.K3sStatusID)
	if err != nil {
		return err
	}

	watchdog, err := resources.Spec[*resources.WatchdogStatus](ctx, s.options.State, resources.WatchdogStatusID)
	if err != nil {
		return err
	}

	if watchdog != nil {
		out.watchdog = *watchdog
	}

	backup, err := resources.Spec[*resources.BackupStatus](ctx, s.options.State, resources.BackupStatusID)
	if err != nil {
		return err
	}

	if backup != nil {
		out.backup = *backup
	}

	stores, err := safe.StateListAll[*resources.ChunkStoreStatus](ctx, s.options.State)
	if err != nil {
		return fmt.Errorf("list the chunk stores: %w", err)
	}

	for store := range stores.All() {
		out.stores[store.Metadata().ID()] = *store.TypedSpec()
	}

	modules, err := safe.StateListAll[*resources.ModuleStatus](ctx, s.options.State)
	if err != nil {
		return fmt.Errorf("list the kernel modules: %w", err)
	}

	for module := range modules.All() {
		out.modules[module.Metadata().ID()] = *module.TypedSpec()
	}

	return nil
}

func (s *Server) ownReport(ctx context.Context) (resources.NodeReportSpec, error) {
	own, err := authority.BuildReport(ctx, s.options.State, constants.Version)
	if err != nil {
		return resources.NodeReportSpec{}, fmt.Errorf("read the node's state: %w", err)
	}

	return resources.NodeReportSpec{Alive: true, LastSeen: s.options.Now(), Report: own}, nil
}

// serves says whether the node is the holder and its master serves in the epoch.
func (s snapshot) serves(node string) bool {
	report := s.reports[node]

	return node != "" && s.authority.Holder == node && report.Alive &&
		report.Report.Master.Phase == string(resources.MasterPhaseServing) && report.Report.Master.Epoch == s.authority.Epoch
}

// serving is the node that serves, or "".
func (s snapshot) serving() string {
	if s.serves(s.authority.Holder) {
		return s.authority.Holder
	}

	return ""
}
