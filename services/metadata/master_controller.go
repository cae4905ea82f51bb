package metadata

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/process"
	"antler/services/mfs/files"
	"antler/services/timing"
)

// Info is a master's response to a probe.
type Info struct {
	Version                       string
	MetaVersion, MetadataID       uint64
	TotalSpace, FreeSpace, Chunks uint64
	// Chunkservers is the number of connected chunkservers.
	Chunkservers int
}

// Prober talks to the master on this node over the MooseFS protocol.
type Prober interface {
	// Probe queries the master. It returns promptly once ctx is done.
	Probe(ctx context.Context) (Info, error)
	// Save makes the master dump its metadata while it keeps serving.
	Save(ctx context.Context) error
}

// ClientGate filters the traffic from clients to the master on this node.
type ClientGate interface {
	// Allow admits connections and requests.
	Allow() error
	// DropRequests lets clients connect, but drops their requests.
	DropRequests() error
	// DropAll drops all traffic from clients. Replies are still sent.
	DropAll() error
}

// Disk is the replica's file system on this node.
type Disk interface {
	// HasFileSystem reports whether the device holds the file system.
	HasFileSystem(device string) (bool, error)
	// Format creates the file system. It is called only with the quorum's consent.
	Format(ctx context.Context, device string) error
	// Mount checks the file system, repairs crash damage, and mounts it at constants.MetadataPath.
	Mount(ctx context.Context, device string) error
	// Mounted reports whether the file system is mounted.
	Mounted() (bool, error)
	// Prepare creates the data directory and removes partial writes of a killed mfsmaster. With empty, it also creates
	// the empty metadata if there is none. mfsmaster must not be running.
	Prepare(empty bool) error
	// Repair replaces the changelog's journal with an empty one, so that no replay undoes an operator's edit of the
	// changelog. It is called only after a failed start.
	Repair() error
	// Install moves the current content of the data directory aside and installs the metadata that a restore has
	// staged. It is called only at an operator's request, made in the given epoch.
	Install(want files.Stored, epoch uint64) error
	// Stored returns what mfsmaster would load: see files.ReadStored.
	Stored(fullScan bool) (files.Stored, error)
	// LastTime returns the latest timestamp in the most recent changes, by the clock of the node that was active then.
	LastTime() (time.Time, error)
	// Healthy returns the free space in bytes, or an error if mfsmaster must not keep running on the file system.
	Healthy() (free uint64, err error)
	// NextDump returns how much of the free space mfsmaster's next metadata dump needs. It blocks while I/O is
	// suspended.
	NextDump() uint64
	// Prune removes expendable files and describes them, or returns "" if there are none. It removes fewer while
	// mfsmaster is running.
	Prune(running bool) (string, error)
	// Unmount retries until the file system is unmounted or ctx is done.
	Unmount(ctx context.Context) error
}

// MaxRestarts is the number of consecutive in-place restarts after which this node reports that it cannot serve.
const MaxRestarts = 5

// restartResetAfter is how long a master must serve to reset the count of consecutive restarts. Without a reset they
// would accumulate, because an epoch can last for years. kubelet resets a container's crash backoff after the same
// time.
const restartResetAfter = 10 * time.Minute

// slowMasterTimeout is how long a master may be unresponsive while it is working, or waiting for its disk or a CPU.
// Killing it sooner would only add a restart to the delay. An SD card takes a second or two to erase a block.
const slowMasterTimeout = 10 * time.Second

// fastPoll is the polling interval for conditions that clients are waiting on.
const fastPoll = 50 * time.Millisecond

// startupProbeTimeout limits each wait for a starting master's response. Between waits, the controller checks that the
// master is still running and still wanted.
const startupProbeTimeout = 200 * time.Millisecond

// loadCheckInterval is how often a master that is loading its metadata is checked for progress.
const loadCheckInterval = time.Second

// MasterController reconciles mfsmaster on this node with MasterSpec.
type MasterController struct {
	Disk   Disk
	Prober Prober
	Killer Killer
	Events events.Emitter
	Timing timing.Timing
	Now    func() time.Time
	// Follower keeps the metadata in the spare's memory while another node is active.
	Follower Follower
	// Peer returns the last report of the other replica's node, and false if the quorum would not let it take over.
	Peer func() (resources.NodeReportSpec, bool)
	// HandoverTime is about how much longer than a restart it takes to move the role to another node.
	HandoverTime time.Duration
	// Env is added to mfsmaster's environment. Committing reports whether mfsmaster has waited for the quorum since the
	// previous call. Both are set only if the replication engine commits for mfsmaster.
	Env        []string
	Committing func() bool
	// Gate blocks client requests to the master.
	Gate ClientGate
	// ChunkserverCountPath is constants.ChunkserverCountPath, except in tests.
	ChunkserverCountPath string
	// Reachable reports whether clients can still reach this node's master, that is, whether it has a floating
	// address.
	Reachable func() bool
	// ObserveTime reports a past timestamp from this node's clock or another's, so that a lagging clock can be
	// advanced.
	ObserveTime func(source string, at time.Time)
	// SelfFence resets this node, provided that another node can serve.
	SelfFence func(reason string) error
	// Activity samples a process, to distinguish a hung master from a slow one.
	Activity func(pid int) process.Activity
	// FastShutdown is closed when this node must stop within seconds. It is nil on platforms without such a limit.
	// FastShutdownSaveTimeout is how long saving the metadata may take from then on.
	FastShutdown            <-chan struct{}
	FastShutdownSaveTimeout time.Duration
}

// Name implements controller.Controller.
func (*MasterController) Name() string { return "metadata.MasterController" }

// Inputs implements controller.Controller.
func (*MasterController) Inputs() []controller.Input {
	return []controller.Input{
		safe.Input[*resources.MasterSpec](controller.InputWeak),
		safe.Input[*resources.ReplicaStatus](controller.InputWeak),
		resources.Input(resources.ContainerStatusType, Container),
		resources.Input(resources.InventoryType, resources.InventoryID),
		resources.Input(resources.NodeConfigType, resources.NodeConfigID),
	}
}

// Outputs implements controller.Controller.
func (*MasterController) Outputs() []controller.Output {
	return []controller.Output{
		{Type: resources.MasterStatusType, Kind: controller.OutputExclusive},
		{Type: resources.DeviceUseType, Kind: controller.OutputExclusive},
		{Type: resources.ContainerSpecType, Kind: controller.OutputShared},
	}
}

// Run implements controller.Controller.
func (c *MasterController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	m := &master{MasterController: c, runtime: r, logger: logger}
	timer := time.NewTimer(time.Hour)

	defer timer.Stop()
	defer m.pending.discard()
	defer c.Follower.Close()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		requeue, err := m.reconcile(ctx)
		if err != nil {
			return err
		}

		if requeue > 0 {
			timer.Reset(requeue)
		}

		r.ResetRestartBackoff()
	}
}

// master holds the controller's state between reconcile passes.
type master struct {
	*MasterController

	runtime controller.Runtime
	logger  *zap.Logger
	config  *config.Config

	status  resources.MasterStatusSpec
	pending pendingProbe
	// wanted is set while the ContainerSpec of this generation requests a running container.
	wanted     bool
	generation uint64
	started    time.Time
	failures   int
	// mountedHere is set if this antlerd process mounted the file system, so no earlier mfsmaster can be using it.
	mountedHere bool
	// inventory reports whether all pre-existing containers have been discovered.
	inventory resources.InventorySpec
	// exitWaitSince is when the wait for the previous mfsmaster's exit began.
	exitWaitSince time.Time
	// container is the latest container status. killedPID is the process that was sent SIGKILL.
	container resources.ContainerStatusSpec
	killedPID int
	// unresponsiveSince is the time of the first of the consecutive probe failures. firstActivity and lastActivity are
	// the process samples from the first and the latest failure.
	unresponsiveSince           time.Time
	firstActivity, lastActivity process.Activity
	// sampledAt is when lastActivity was sampled for a starting master.
	sampledAt time.Time
	// awaitingStop is set from the start of a stop, at stoppingSince, until mfsmaster has exited.
	awaitingStop  bool
	stoppingSince time.Time
	// announcedPID is the process for which the start event was emitted.
	announcedPID int
	// gated is set while client requests are blocked after a start or the beginning of a switchover: see admit.
	// gateErrorLogged is set once a failure to open the gate has been logged. answeredAt is when the master first
	// responded.
	gated, gateErrorLogged bool
	answeredAt             time.Time
	// chunkserverCount is the last content for ChunkserverCountPath.
	chunkserverCount string
	// consecutiveRestarts counts the restarts since a master last served for restartResetAfter.
	consecutiveRestarts int
	// startFailed is set if the previous mfsmaster exited before its first response.
	startFailed bool
	// suspended is set while the replica's I/O is suspended pending the quorum's fencing decision. A master that is
	// blocked on its disk cannot respond, and killing it would not help.
	suspended bool
	// nextDump is the latest result of Disk.NextDump.
	nextDump uint64
	// pruneDone receives the result of the running prune: see startPrune. lowSpace is set while free space is low, and
	// freeAtLastPrune is the free space when pruneIfLow last started a prune.
	pruneDone       <-chan pruneResult
	lowSpace        bool
	freeAtLastPrune uint64
}

// reconcile performs the next step and returns the delay until the next pass. Zero means when an input changes.
func (m *master) reconcile(ctx context.Context) (time.Duration, error) {
	spec, err := m.readInputs(ctx)
	if err != nil {
		return 0, err
	}

	m.status.Mounted, err = m.Disk.Mounted()
	if err != nil {
		return 0, err
	}

	if m.status.Phase == "" {
		m.status.Phase = resources.MasterPhaseStopped
	}

	if !m.status.Mounted {
		m.status.ReplicaFree = 0
	}

	if spec == nil {
		return 0, m.report(ctx)
	}

	var requeue time.Duration

	if spec.Run {
		requeue, err = m.takeOver(ctx, spec)
	} else {
		requeue, err = m.stepDown(ctx, spec)
	}

	if err != nil {
		m.logger.Warn("failed to reconcile mfsmaster", zap.Error(err))
		m.status.Error = err.Error()
		requeue = time.Second
	}

	return requeue, m.report(ctx)
}

// readInputs loads the controller's inputs. It returns a nil spec if none has been decided yet.
func (m *master) readInputs(ctx context.Context) (*resources.MasterSpecSpec, error) {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, m.runtime, resources.NodeConfigID)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}

	m.config = cfg.TypedSpec().Config

	// The inventory is written after the container status, so read it first: if it is complete, the status read below
	// includes any pre-existing container.
	inventory, err := resources.Spec[*resources.Inventory](ctx, m.runtime, resources.InventoryID)
	if err != nil {
		return nil, err
	}

	m.inventory = resources.InventorySpec{}
	if inventory != nil {
		m.inventory = *inventory
	}

	m.container = resources.ContainerStatusSpec{}

	container, err := resources.Spec[*resources.ContainerStatus](ctx, m.runtime, Container)
	if err != nil {
		return nil, err
	}

	if container != nil {
		m.container = *container
	}

	replica, err := resources.Spec[*resources.ReplicaStatus](ctx, m.runtime, resources.ReplicaStatusID)
	if err != nil {
		return nil, err
	}

	m.suspended = replica != nil && replica.Suspended != ""

	return resources.Spec[*resources.MasterSpec](ctx, m.runtime, resources.MasterSpecID)
}

// report publishes the master's status, and its use of the device for the replica controller.
func (m *master) report(ctx context.Context) error {
	err := safe.WriterModify(ctx, m.runtime, resources.NewDeviceUse(), func(res *resources.DeviceUse) error {
		res.TypedSpec().Mounted = m.status.Mounted
		res.TypedSpec().Alive = m.container.Running && m.container.PID != m.killedPID || m.wanted && !m.container.Running

		return nil
	})
	if err != nil {
		return fmt.Errorf("report device use: %w", err)
	}

	return m.reportStatus(ctx)
}

func (m *master) reportStatus(ctx context.Context) error {
	err := safe.WriterModify(ctx, m.runtime, resources.NewMasterStatus(), func(res *resources.MasterStatus) error {
		*res.TypedSpec() = m.status

		return nil
	})
	if err != nil {
		return fmt.Errorf("report master status: %w", err)
	}

	return nil
}

// enter sets the phase and publishes it immediately, because the next step may take long.
func (m *master) enter(ctx context.Context, phase resources.MasterPhase) error {
	m.status.Phase = phase

	return m.report(ctx)
}

func (m *master) emit(kind events.Kind, format string, args ...any) {
	m.Events.Emit(kind, m.status.Epoch, fmt.Sprintf(format, args...))
}

// kill sends SIGKILL. Afterwards the process cannot acknowledge anything.
func (m *master) kill(ctx context.Context) error {
	err := m.Killer.Kill(ctx, Container, syscall.SIGKILL)
	if err != nil {
		return fmt.Errorf("kill mfsmaster: %w", err)
	}

	m.killedPID = m.container.PID

	return nil
}

// fail reports that this node cannot serve in this epoch.
func (m *master) fail(err error) {
	m.status.Phase, m.status.Answering, m.status.Error = resources.MasterPhaseFailed, false, err.Error()
	m.emit(events.MetadataFailed, "%v", err)
}
