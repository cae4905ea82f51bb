package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/google/uuid"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/address"
	"antler/services/authority"
	"antler/services/containers"
	"antler/services/host/blockdev"
	"antler/services/host/command"
	"antler/services/host/ext4"
	"antler/services/host/process"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/moosefs"
	"antler/services/node"
	"antler/services/replication"
	"antler/services/replication/drbd"
	"antler/services/traffic"
	"antler/services/volume"
)

// newRuntime registers the controllers that this node's roles need.
func (d *antlerd) newRuntime() (*runtime.Runtime, error) {
	r, err := runtime.NewRuntime(d.state, d.logger)
	if err != nil {
		return nil, fmt.Errorf("set up the controllers: %w", err)
	}

	list := append(d.nodeControllers(), d.storageControllers()...)
	if d.config.Self().Has(config.RoleMetadata) {
		list = slices.Concat(list, d.metadataControllers(), d.provisionerControllers(), d.releaseControllers())

		if d.config.Cluster.Metadata.Backup.Enabled() {
			list = append(list, d.backups())
		}
	}

	for _, c := range list {
		err = r.RegisterController(c)
		if err != nil {
			return nil, fmt.Errorf("set up the controllers: %w", err)
		}
	}

	return r, nil
}

// nodeControllers returns the controllers that run on every node.
func (d *antlerd) nodeControllers() []controller.Controller {
	return []controller.Controller{
		&authority.StatusController{Authority: d.authority, Events: d.events},
		&authority.ReportController{Authority: d.authority, Version: constants.Version},
		&node.ModuleController{
			Loader: d.platform.loader, SysModule: sysModule, Helper: d.platform.helper,
			FenceHandlerUnused: func() bool { return d.drbd.Version() == resources.DRBD9 },
		},
		&node.StateDiskController{Check: func() error { return node.CheckWritable(constants.StateDir) }, Interval: node.StateDiskInterval},
		d.fenceController(),
		&node.WatchdogController{Arm: d.armWatchdog, Interval: node.WatchdogInterval, ReportAfter: node.WatchdogReportAfter},
		&containers.Controller{Runtime: d.tasks, LogDir: d.platform.containerPaths.LogDir()},
		&containers.LogController{Dir: d.platform.containerPaths.LogDir()},
	}
}

const (
	watchdogFeed = 3 * time.Second
	// fenceReportTimeout bounds the reporting of a self-fence. It is a small part of the fence deadline.
	fenceReportTimeout = 50 * time.Millisecond
)

func (d *antlerd) fenceController() *node.FenceController {
	d.watchdog = node.NewWatchdog(constants.WatchdogDevice, d.timing.WatchdogTimeout)

	// The previous antlerd may have left the watchdog armed. Otherwise WatchdogController arms it once the feeder is
	// running: a node's first start waits for kernel modules before that, which can take longer than the watchdog
	// timeout.
	if !node.WatchdogIdle(node.WatchdogState) {
		_ = d.armWatchdog()
	}

	d.fencer = &node.FenceController{
		Master: metadata.Container, MayServeUntil: d.authority.MayServeUntil, GuardedUntil: d.authority.GuardedUntil,
		Deadline: d.timing.FenceDeadline, EventDelay: fenceReportTimeout, FeedInterval: watchdogFeed,
		Reset: node.Reset, Events: d.events, Now: time.Now, CanAnswer: process.CanAnswer, Feed: d.watchdog.Feed,
	}

	return d.fencer
}

// selfFence resets this node, provided that another node can take over.
func (d *antlerd) selfFence(why string) error {
	if !d.authority.PeerCanTakeOver() {
		return nil
	}

	return d.fencer.Fence(why, d.logger)
}

// armWatchdog arms the watchdog, and only then offers the guard: the guarantee to self-fence in time depends on it.
func (d *antlerd) armWatchdog() error {
	err := d.watchdog.Arm()
	if err == nil && d.servesKubelet() {
		d.authority.OfferGuard(d.config.Cluster.Kubernetes.DeadNode.GuardTimeout())
	}

	return err
}

// metadataControllers returns the controllers of a node that can become active.
func (d *antlerd) metadataControllers() []controller.Controller {
	gate := traffic.ClientGate{
		Floating:  floatingAddresses(d.config.Cluster),
		FirstPort: constants.MasterMetaloggerPort, LastPort: constants.MasterClientPort, RequestPort: constants.MasterClientPort,
	}

	err := gate.Allow()
	if err != nil {
		d.logger.Warn("open the client gate; clients may wait two seconds longer in a failover", zap.Error(err))
	}

	// An antlerd that was killed during a snapshot has left the clients paused.
	err = d.pause().End()
	if err != nil {
		d.logger.Warn("end a leftover client pause", zap.Error(err))
	}

	return []controller.Controller{
		&authority.HolderController{
			Authority: d.authority, PeerUpToDate: d.replica().PeerUpToDate, Timing: d.timing, Now: time.Now,
			ChangedSince: func(since uint64) (bool, error) { return files.ChangedSince(metadata.DataPath, since) },
			Lossy:        d.config.Cluster.Storage.Durability == config.DurabilityLoseSecondsOnPowerCut,
		},
		&replication.SpecController{},
		&replication.ReplicaController{
			Node: d.config.Node.Name, Runner: command.Exec{}, Device: d.blockDevice(),
			Fencer: d.authority, Saver: d.exporter, Events: d.events, Timing: d.timing,
			Config: drbd.ConfigPath, Marker: replication.MarkerPath, AbortFlag: replication.AbortFlagPath,
			DiskLostFlag: replication.DiskLostFlagPath, VerifiedFlag: replication.VerifiedFlagPath,
			Handler: d.handler, HelperRunning: drbd.HelperThreads{Proc: "/proc"}.Running,
			Module: d.drbd, SelfFence: func(why string) error { return d.fencer.Fence(why, d.logger) },
		},
		&metadata.SpecController{},
		&metadata.KillController{Killer: d.tasks, Events: d.events},
		&metadata.FailureController{Killer: d.tasks, Events: d.events, Watch: ext4.Watch},
		&metadata.MasterController{
			Disk: metadata.HostDisk{}, Prober: metadata.NewLocalMaster(), Killer: d.tasks, Events: d.events, Timing: d.timing, Now: time.Now,
			Gate: gate, Reachable: func() bool { return address.IsLocal(d.config.Cluster.Floating) },
			Activity: process.ActivityOf, ObserveTime: d.clock.AdvanceTo, SelfFence: d.selfFence,
			FastShutdown: d.fastShutdown, FastShutdownSaveTimeout: d.platform.timeouts.save,
		},
		&address.SpecController{},
		&address.Controller{Network: address.Kernel{Nodes: nodeAddresses(d.config.Cluster), Lifetime: d.addressLifetime}, Events: d.events, Timing: address.DefaultTiming()},
		&moosefs.StatusController{
			Master: func(at string) (moosefs.Master, func()) { return moosefs.Client{Address: at}.Persistent() },
			Runner: command.Exec{}, Events: d.events,
		},
		&volume.PurgeController{Store: d.volumeStore(), Events: d.events},
	}
}

func (d *antlerd) blockDevice() blockdev.Host {
	return blockdev.Host{Taken: d.platform.taken}
}

// backups returns the controller that backs up the metadata while this node is active.
func (d *antlerd) backups() controller.Controller {
	settings := d.config.Cluster.Metadata.Backup

	backups := &metadata.BackupController{
		Backups: metadata.HostBackups{Config: settings, Paths: d.metadataPaths(), Master: metadata.NewLocalMaster(), Now: time.Now},
		Every:   settings.Every, Events: d.events, Now: time.Now,
	}
	if settings.Volume != "" {
		backups.Export = d.exportBackup
	}

	return backups
}

// storageControllers returns the controllers of chunkservers, metaloggers and mounts.
func (d *antlerd) storageControllers() []controller.Controller {
	return []controller.Controller{
		&moosefs.ChunkserverController{
			Stores: moosefs.HostStores{
				Runner: command.Exec{}, Device: d.blockDevice(),
				Cluster: d.config.Cluster.ID, Root: filepath.Join(constants.StateDir, "chunks"),
			},
			Events: d.events, DataPath: filepath.Join(constants.StateDir, "chunkserver"),
		},
		&moosefs.MetaloggerController{DataPath: filepath.Join(constants.StateDir, "metalogger")},
		&moosefs.MetaloggerStatusController{DataPath: filepath.Join(constants.StateDir, "metalogger")},
		&moosefs.MountController{ClientPath: constants.MountPath, AdminPath: constants.AdminMountPath},
		&moosefs.VolumeMountController{Dir: constants.VolumeMountDir},
		&moosefs.MountStatusController{Prober: &moosefs.HostMounts{}, Paths: map[string]string{
			moosefs.ClientMountContainer: constants.MountPath, moosefs.AdminMountContainer: constants.AdminMountPath,
		}, VolumeDir: constants.VolumeMountDir},
		&moosefs.SessionController{
			Master:    func(at string) (moosefs.Sessions, func()) { return moosefs.Client{Address: at}.Persistent() },
			VolumeDir: constants.VolumeMountDir, Events: d.events,
		},
		&traffic.Reconnector{Sockets: traffic.HostSockets{}, FastSYN: traffic.HostSockets{}, Neighbors: traffic.HostNeighbors{}, Probe: traffic.ProbeMaster, Events: d.events},
		&traffic.Disconnector{Sockets: traffic.HostSockets{}, Prober: traffic.TCPProber{}, Events: d.events},
	}
}

// endSessions removes the MooseFS sessions of a node that is powered off or was reset. A node that is no longer in the
// configuration has no known address; MooseFS expires its sessions after a day.
func (d *antlerd) endSessions(ctx context.Context, node string) (ended, connected int, err error) {
	member, known := d.config.Cluster.Member(node)
	if !known {
		return 0, 0, nil
	}

	address, err := config.MasterAddress(d.config.Cluster)
	if err != nil {
		return 0, 0, err
	}

	master, closeMaster := moosefs.Client{Address: address}.Persistent()
	defer closeMaster()

	return moosefs.EndSessions(ctx, master, member.Address)
}

// volumeStore returns the node's volume store, and creates it on first use.
func (d *antlerd) volumeStore() *volume.Store {
	if d.volumes == nil {
		d.volumes = volume.New(volume.Options{
			Mount: constants.AdminMountPath, Cluster: d.config.Cluster.ID,
			Defaults: volume.Defaults{
				Copies:    d.config.Cluster.Storage.Copies,
				TrashTime: time.Duration(d.config.Cluster.Storage.TrashTime) * time.Second,
			},
			Tools: volume.MooseFSTools{Dir: "/usr/bin"}, Verify: volume.VerifyMooseFS, Now: time.Now, NewID: uuid.NewString,
			MayChange: d.mayChange, Quiesce: d.quiesce,
			Emit: func(kind events.Kind, message string) { d.events.Emit(kind, 0, message) },
		})
	}

	return d.volumes
}

// errNoLease prevents changes to volumes while another node may already be active.
var errNoLease = errors.New("this node holds no lease")

func (d *antlerd) mayChange() error {
	if !d.authority.LeaseValid() {
		return errNoLease
	}

	return nil
}

func floatingAddresses(cluster config.Cluster) []netip.Addr {
	var out []netip.Addr

	for _, prefix := range cluster.Floating {
		out = append(out, prefix.Addr())
	}

	return out
}

func nodeAddresses(cluster config.Cluster) []netip.Addr {
	var out []netip.Addr

	for _, member := range cluster.Nodes {
		out = append(out, member.Address)
	}

	return out
}

func (d *antlerd) metadataPaths() files.Paths {
	return metadata.HostPaths(d.config.Node.Name, d.config.Cluster.Metadata.Backup)
}

// hostMetadata gives the API access to the metadata files on this node.
type hostMetadata struct {
	files.Paths

	exporter *metadata.ReplicaExporter
	*metadata.Rebuilder
}

// SaveAside implements server.Metadata.
func (m hostMetadata) SaveAside(ctx context.Context) (files.Source, error) {
	return m.exporter.Save(ctx)
}

// Save implements server.Metadata.
func (hostMetadata) Save(ctx context.Context) error { return metadata.NewLocalMaster().Save(ctx) }

// replica returns the DRBD resource that holds the metadata.
func (d *antlerd) replica() drbd.Driver {
	return drbd.Driver{
		Runner: command.Exec{}, Config: drbd.ConfigPath, Node: d.config.Node.Name, Module: d.drbd,
	}
}
