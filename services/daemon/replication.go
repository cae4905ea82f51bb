package daemon

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/host/command"
	"antler/services/host/ext4"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/mfs/follower"
	"antler/services/raftengine"
	"antler/services/replication"
	"antler/services/replication/drbd"
	"antler/services/replication/handler"
)

// engine is what a replication engine contributes to a metadata node.
type engine struct {
	// controllers publish ReplicaStatus, and run serves the engine's socket.
	controllers func() []controller.Controller
	run         func(context.Context) error
	// peerUpToDate confirms that a resync has finished.
	peerUpToDate func(context.Context) (bool, error)
	// saveAside copies the metadata of a replica that is not in use to a backup.
	saveAside func(context.Context) (files.Source, error)

	disk     metadata.Disk
	follower interface {
		metadata.Follower
		Status() follower.Status
	}
	// masterEnv, committing and handoverTime are the fields of metadata.MasterController.
	masterEnv    []string
	committing   func() bool
	handoverTime time.Duration
}

// drbdHandoverTime is about how long it takes to release the epoch, and to move the replica and the floating address.
const drbdHandoverTime = 2 * time.Second

func (d *antlerd) drbdEngine() engine {
	exporter := metadata.HostExporter(d.config.Node.Name, d.config.Node.Replica.Device)
	driver := drbd.Driver{Runner: command.Exec{}, Config: drbd.ConfigPath, Node: d.config.Node.Name, Module: d.drbd}
	fenceHandler := &replication.HandlerServer{
		Socket: handler.Socket, Fencer: d.authority, Peer: memberAt(d.config.Cluster), OnlyPeer: d.authority.OtherReplica,
		DRBD: driver, Logger: d.logger,
	}

	return engine{
		controllers: func() []controller.Controller {
			return []controller.Controller{
				&replication.SpecController{},
				&replication.ReplicaController{
					Node: d.config.Node.Name, Runner: command.Exec{}, Device: d.blockDevice(),
					Fencer: d.authority, Saver: exporter, Events: d.events, Timing: d.timing,
					Config: drbd.ConfigPath, Marker: replication.MarkerPath, AbortFlag: replication.AbortFlagPath,
					DiskLostFlag: replication.DiskLostFlagPath, VerifiedFlag: replication.VerifiedFlagPath,
					Handler: fenceHandler, HelperRunning: drbd.HelperThreads{Proc: "/proc"}.Running,
					Module: d.drbd, SelfFence: func(why string) error { return d.fencer.Fence(why, d.logger) },
				},
				&metadata.FailureController{Killer: d.tasks, Events: d.events, Watch: ext4.Watch},
			}
		},
		run: fenceHandler.Run, peerUpToDate: driver.PeerUpToDate, saveAside: exporter.Save,
		disk:     metadata.HostDisk{},
		follower: &follower.Keeper{Dir: constants.StandbyDir, Timing: follower.DefaultTiming()},
		// The multiplier indicates a slow machine.
		handoverTime: drbdHandoverTime * time.Duration(d.timing.Multiplier),
	}
}

// newRaftEngine returns the raft engine without its quorum, or nil if this node does not run it.
func (d *antlerd) newRaftEngine() *raftengine.Engine {
	if d.config.Cluster.Replication() != config.ReplicationRaft || !d.config.Self().Has(config.RoleMetadata) {
		return nil
	}

	return &raftengine.Engine{
		Self: d.config.Node.Name, Dir: constants.MetadataPath, Mount: raftengine.Location{Config: d.config, State: d.state}.Mount,
		Socket: filepath.Join(filepath.Dir(constants.LeasePath), "commit"), Owner: constants.MFSUser, Logger: d.logger,
	}
}

// raftEngine connects the engine to the quorum. A failover to a follower is always faster than a restart.
func (d *antlerd) raftEngine(e *raftengine.Engine) engine {
	e.Quorum = d.authority

	return engine{
		controllers: func() []controller.Controller {
			return []controller.Controller{&raftengine.StatusController{
				Engine: e, Backing: d.config.ReplicaLocation().String(), AwaitRestore: d.config.Cluster.Metadata.AwaitRestore, Events: d.events,
			}}
		},
		run:          e.Run,
		peerUpToDate: func(context.Context) (bool, error) { return false, errors.ErrUnsupported },
		saveAside: func(ctx context.Context) (files.Source, error) {
			return d.metadataPaths().PreserveReplica(ctx, config.DefaultBackupDir)
		},
		disk:      raftengine.Disk{Engine: e, InUseFlag: filepath.Join(constants.RunDir, "replica-in-use"), Stage: metadata.StagePath},
		follower:  &raftengine.Follower{Engine: e, Dir: constants.StandbyDir, Timing: follower.DefaultTiming()},
		masterEnv: []string{raftengine.CommitEnv(e.Socket)}, committing: e.Committing,
	}
}
