package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"runtime/debug"
	"time"

	systemd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/siderolabs/go-procfs/procfs"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/address"
	"antler/services/authority"
	"antler/services/containers"
	"antler/services/eventlog"
	"antler/services/host/shutdown"
	"antler/services/kubernetes/csidriver"
	"antler/services/moosefs"
	"antler/services/node"
	"antler/services/node/clock"
	"antler/services/platform/appliance"
	"antler/services/platform/appliance/journal"
	"antler/services/replication/drbd"
	"antler/services/server"
	"antler/services/timing"
	"antler/services/volume"
)

// antlerd holds the daemon's services.
type antlerd struct {
	platform  Platform
	config    *config.Config
	timing    timing.Timing
	logger    *zap.Logger
	state     state.State
	events    *eventlog.Log
	authority *authority.Authority
	tasks     *containers.Containerd
	runtime   *runtime.Runtime
	server    *server.Server
	engine    engine
	volumes   *volume.Store
	drains    *moosefs.Drains
	clock     *clock.Clock
	// addressLifetime makes the floating address expire with the lease.
	addressLifetime *address.LifetimeRefresher
	// drbd is the kernel module.
	drbd *drbd.Module
	// orphans and mounts are nil on a node whose pods cannot use volumes.
	orphans *csidriver.OrphanCollector
	mounts  *moosefs.VolumeMounts
	// journal is nil on a platform that has its own log.
	journal  *journal.Journal
	watchdog *node.Watchdog
	fencer   *node.FenceController
	// fastShutdown is closed when a host with a short grace period shuts down.
	fastShutdown chan struct{}
}

// Run runs the daemon until ctx is done, then shuts it down in order.
func Run(ctx context.Context, cfg *config.Config, on Platform) error {
	d, err := assemble(ctx, cfg, on)
	if err != nil {
		return err
	}
	defer d.tasks.Close()

	debug.SetGCPercent(heapGrowth)

	err = lockExecutable()
	if err != nil {
		d.logger.Warn("antlerd's executable is not locked in memory; paging it back in may delay lease renewal", zap.Error(err))
	}

	listeners, err := d.listen(ctx)
	if err != nil {
		return err
	}

	d.events.Emit(events.NodeStarted, 0, "antlerd "+constants.Version+" started")

	// The services outlive ctx, so that the node can notify the quorum before they stop.
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()

	context.AfterFunc(ctx, func() {
		d.beginShutdown(life)
		stop()
	})

	group, inner := errgroup.WithContext(life)
	group.Go(func() error { return d.events.Print(inner, os.Stdout) })
	group.Go(func() error { return d.authority.Run(inner) })
	group.Go(func() error {
		d.addressLifetime.Run(inner, d.logger)

		return nil
	})
	group.Go(func() error { return d.server.Run(inner, listeners...) })
	group.Go(func() error { return d.serveMetrics(inner, netip.AddrFrom4([4]byte{127, 0, 0, 1})) })
	group.Go(func() error { return d.serveMetrics(inner, d.config.Self().Address) })
	group.Go(func() error { return d.runtime.Run(inner) })

	if d.config.Self().Has(config.RoleMetadata) {
		group.Go(func() error { return d.engine.run(inner) })
	}

	if d.journal != nil {
		group.Go(func() error { return d.journal.Run(inner) })
	}

	if d.config.Node.K3s.Enabled() {
		group.Go(func() error {
			appliance.NewK3sMonitor(d.config).Run(inner, d.state, d.logger)

			return nil
		})
	}

	if d.orphans != nil {
		group.Go(func() error { return d.kubeletSockets().Run(inner) })
		group.Go(func() error { return d.orphans.Run(inner) })
	}

	_, err = systemd.SdNotify(false, systemd.SdNotifyReady)
	if err != nil {
		d.logger.Warn("notify systemd", zap.Error(err))
	}

	err = waitWithGrace(life, d.servicesTimeout, group.Wait)
	d.finishShutdown(context.WithoutCancel(ctx))

	if d.journal != nil && shutdown.InProgress(constants.RunDir) {
		d.journal.FinalFlush(context.WithoutCancel(ctx))
	}

	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil
	}

	return err
}

func assemble(ctx context.Context, cfg *config.Config, on Platform) (*antlerd, error) {
	times, err := timingFor(procfs.ProcCmdline(), cfg.Cluster.Replication())
	if err != nil {
		return nil, err
	}

	d := &antlerd{
		platform: on, config: cfg, timing: times, drbd: drbd.NewModule(drbd.ProcPath),
		fastShutdown: make(chan struct{}), addressLifetime: address.NewLifetimeRefresher(floatingAddresses(cfg.Cluster)),
	}

	d.logger, err = NewLogger()
	if err != nil {
		return nil, err
	}

	if on.journal != nil {
		d.journal = on.journal(d.logger)
	}

	d.events = eventlog.New(cfg.Node.Name, time.Now)
	d.drains = moosefs.NewDrains(constants.DrainsPath)
	d.state = state.WrapCore(namespaced.NewState(inmem.Build))

	err = resources.Register(ctx, d.state)
	if err != nil {
		return nil, err
	}

	err = d.state.Create(ctx, resources.NewNodeConfig(cfg))
	if err != nil {
		return nil, fmt.Errorf("store the node configuration: %w", err)
	}

	if cfg.Node.K3s.Enabled() {
		err = d.state.Create(ctx, appliance.InspectK3s(cfg, "/"))
		if err != nil {
			return nil, fmt.Errorf("store the k3s status: %w", err)
		}
	}

	d.tasks, err = containers.NewContainerd(constants.ContainerdSocket, d.platform.containerPaths)
	if err != nil {
		return nil, err
	}

	d.clock, err = newClock(cfg.PKI, d.events, d.logger)
	if err != nil {
		return nil, err
	}

	raft := d.newRaftEngine()

	d.authority, err = newAuthority(ctx, cfg, raft, d.timing, d.clock, d.addressLifetime, d.logger)
	if err != nil {
		return nil, err
	}

	if d.engine = d.drbdEngine(); raft != nil {
		d.engine = d.raftEngine(raft)
	}

	if d.servesKubelet() {
		d.mounts = d.volumeMounts(ctx)
	}

	d.server, err = d.newServer()
	if err != nil {
		return nil, err
	}

	d.runtime, err = d.newRuntime()

	return d, err
}

// NewLogger returns a logger that writes to standard error.
func NewLogger() (*zap.Logger, error) {
	logging := zap.NewProductionConfig()
	logging.Encoding, logging.OutputPaths = "console", []string{"stderr"}
	logging.EncoderConfig.TimeKey = "" // the journal adds the time
	logging.DisableCaller, logging.DisableStacktrace = true, true

	logger, err := logging.Build()
	if err != nil {
		return nil, fmt.Errorf("set up logging: %w", err)
	}

	return logger, nil
}
