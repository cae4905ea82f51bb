package daemon

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/address"
	"antler/services/authority"
	"antler/services/containers"
	"antler/services/host/blockdev"
	"antler/services/host/command"
	"antler/services/host/process"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/moosefs"
	"antler/services/node"
	"antler/services/traffic"
	"antler/services/volume"
)

// newRuntime registers the controllers that this node's roles need.
func (d *antlerd) newRuntime() (*runtime.Runtime, error) {
	r, err := runtime.NewRuntime(d.state, d.logger)
	if err != nil {
		return nil, fmt.Errorf("set up the controllers: %w", err)
	}

	list := slices.Concat(d.nodeControllers(), d.storageControllers(), d.podControllers())
	if d.config.Self().Has(config.RoleMetadata) {
		list = slices.Concat(list, d.engine.controllers(), d.metadataControllers(), d.provisionerControllers(), d.releaseControllers())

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
		&authority.ReportController{Authority: d.authority, Version: constants.Version, ClusterDigest: d.config.Cluster.Digest()},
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

	err = metadata.MakeStandbyDir()
	if err != nil {
		d.logger.Warn("this node cannot keep a follower; a takeover will be slower", zap.Error(err))
	}

	return []controller.Controller{
		&authority.HolderController{
			Authority: d.authority, PeerUpToDate: d.engine.peerUpToDate, Timing: d.timing, Now: time.Now,
			ChangedSince: func(since uint64) (bool, error) { return files.ChangedSince(metadata.DataPath, since) },
			Lossy:        !metadata.CommitsChanges(d.config.Cluster),
		},
		&metadata.SpecController{},
		&metadata.KillController{Killer: d.tasks, Events: d.events},
		&metadata.MasterController{
			Disk: d.engine.disk, Prober: metadata.NewLocalMaster(), Killer: d.tasks, Events: d.events, Timing: d.timing, Now: time.Now,
			ChunkserverCountPath: constants.ChunkserverCountPath,
			Gate:                 gate, Reachable: func() bool { return address.IsLocal(d.config.Cluster.Floating) },
			Activity: process.ActivityOf, ObserveTime: d.clock.AdvanceTo, SelfFence: d.selfFence,
			FastShutdown: d.fastShutdown, FastShutdownSaveTimeout: d.platform.timeouts.save,
			Follower: d.engine.follower, Peer: d.authority.PeerReport,
			Env: d.engine.masterEnv, Committing: d.engine.committing, HandoverTime: d.engine.handoverTime,
		},
		&metadata.FollowerStatusController{Status: d.engine.follower.Status, Interval: metadata.FollowerStatusInterval},
		&address.SpecController{},
		&address.Controller{Network: address.Kernel{Nodes: nodeAddresses(d.config.Cluster), Lifetime: d.addressLifetime}, Events: d.events, Timing: address.DefaultTiming()},
		&moosefs.StatusController{
			Master: func(at string) (moosefs.Master, func()) { return moosefs.Client{Address: at}.Persistent() },
			Runner: command.Exec{}, Events: d.events,
		},
		&volume.PurgeController{Store: d.volumeStore(), Events: d.events, Discarded: d.volumeStore().Discarded()},
		&volume.ScheduleController{Store: d.volumeStore()},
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
				Runner: command.Exec{}, Device: d.blockDevice(), ServedID: d.servedID,
				Cluster: d.config.Cluster.ID, Root: filepath.Join(constants.StateDir, "chunks"),
			},
			Events: d.events, DataPath: filepath.Join(constants.StateDir, "chunkserver"),
			Drains: d.drains, Queries: moosefs.NodeQueries{Config: d.config},
		},
		&moosefs.MetaloggerController{DataPath: filepath.Join(constants.StateDir, "metalogger")},
		&moosefs.MetaloggerStatusController{DataPath: filepath.Join(constants.StateDir, "metalogger")},
		&moosefs.MountController{ClientPath: constants.MountPath, AdminPath: constants.AdminMountPath},
		&moosefs.VolumeMountController{Dir: constants.VolumeMountDir},
		&moosefs.MountStatusController{Prober: &moosefs.HostMounts{}, Paths: map[string]string{
			moosefs.ClientMountContainer: constants.MountPath, moosefs.AdminMountContainer: constants.AdminMountPath,
		}, VolumeDir: constants.VolumeMountDir, Healer: &moosefs.MountHealer{
			Connected: moosefs.ConnectedMounts(d.config), Busy: process.Busy, Kill: d.tasks.Kill, Events: d.events, Now: time.Now,
		}},
		&moosefs.SessionController{
			Master:    func(at string) (moosefs.Sessions, func()) { return moosefs.Client{Address: at}.Persistent() },
			VolumeDir: constants.VolumeMountDir, Events: d.events,
		},
		&traffic.Reconnector{Sockets: traffic.HostSockets{}, Neighbors: traffic.HostNeighbors{}, Events: d.events},
		&traffic.Disconnector{Sockets: traffic.HostSockets{}, Prober: traffic.TCPProber{}, Events: d.events},
	}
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
