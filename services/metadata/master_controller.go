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

// Info is what a master answers about itself.
type Info struct {
	Version                       string
	MetaVersion, MetadataID       uint64
	TotalSpace, FreeSpace, Chunks uint64
	// Chunkservers that are connected.
	Chunkservers int
}

// Prober speaks to the master on this node over its own protocol.
type Prober interface {
	// Probe asks it something, and returns soon after ctx has ended.
	Probe(ctx context.Context) (Info, error)
	// Save has it save all metadata, while it goes on serving.
	Save(ctx context.Context) error
}

// Door is between the clients and the master on this node.
type Door interface {
	// Allow lets requests in.
	Allow() error
	// DropRequests lets clients connect, and no request in.
	DropRequests() error
	// DropAll keeps them out, while answers still leave.
	DropAll() error
}

// Disk is the replica's file system on this node.
type Disk interface {
	// HasFileSystem reports whether the device holds the file system.
	HasFileSystem(device string) (bool, error)
	// Format makes it. It is called with the quorum's consent only.
	Format(ctx context.Context, device string) error
	// Mount checks, repairs what a crash left, and mounts at config.MetadataPath.
	Mount(ctx context.Context, device string) error
	// Mounted reports whether it is.
	Mounted() (bool, error)
	// Prepare makes the data directory, with the empty metadata if it is new, and
	// removes what a killed mfsmaster left half written. None may run.
	Prepare(empty bool) error
	// Mend changes what mfsmaster left in a way that it can't start from, and tells
	// what; "" if there is nothing that is known to be so. It is called only after a
	// start that failed.
	Mend() (string, error)
	// Install puts metadata that a restore has staged into the data directory. It
	// is called by a person's word only, which was given in that epoch, and puts aside what is there.
	Install(want files.Stored, epoch uint64) error
	// Stored is what a start would load: see files.ReadStored.
	Stored(every bool) (files.Stored, error)
	// LastTime is the latest time in the last changes, by the clock of who served then.
	LastTime() (time.Time, error)
	// Healthy returns how many bytes are free, or why no master must go on there.
	Healthy() (free uint64, err error)
	// NextDump is how many of them mfsmaster is about to take for all metadata. It waits for a
	// disk that is frozen.
	NextDump() uint64
	// MakeRoom removes what can be done without, and says what; "" if there is nothing. With an
	// mfsmaster running that is less.
	MakeRoom(running bool) (string, error)
	// Unmount ends when it is unmounted or ctx does.
	Unmount(ctx context.Context) error
}

// MaxRestarts in place in a row; then this node says that it can't serve.
const MaxRestarts = 5

// steadyAfter is for how long a master has to serve to end such a row: an epoch may last for years. kubelet forgets a
// container's crashes after the same time.
const steadyAfter = 10 * time.Minute

// slowPatience is for how long a master may answer nothing while it is at work,
// waits for its disk or for a processor: killing it would only add a restart to
// the wait. An SD card that erases a block takes a second or two.
const slowPatience = 10 * time.Second

// startingProbe is the pause before something is looked at again that clients wait for.
const startingProbe = 50 * time.Millisecond

// startingWait is for how long the answer of a master that starts is waited for at a
// time: then it is looked whether it still runs and is still wanted.
const startingWait = 200 * time.Millisecond

// holdingProbe is how often the chunkservers are counted for which clients wait.
const holdingProbe = 100 * time.Millisecond

// loadingLook is how often a master that loads is looked at.
const loadingLook = time.Second

// MasterController makes mfsmaster on this node what MasterSpec says.
type MasterController struct {
	Disk   Disk
	Prober Prober
	Killer Killer
	Events events.Emitter
	Timing timing.Timing
	Now    func() time.Time
	// Door keeps clients' requests from the master.
	Door Door
	// Reachable reports whether clients can still reach this node's master: a
	// floating address is here.
	Reachable func() bool
	// Heard is told of times that were before on this clock or on another's.
	Heard func(whose string, at time.Time)
	// Relieve resets this node, if another one can serve.
	Relieve func(why string) error
	// Activity tells one that hangs from one that is slow.
	Activity func(pid int) process.Activity
	// Hurry is closed when this node has to stop within seconds; nil where it never has.
	// HurriedSave is what saving may still take then.
	Hurry       <-chan struct{}
	HurriedSave time.Duration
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
	defer m.patient.forget()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		again, err := m.pass(ctx)
		if err != nil {
			return err
		}

		if again > 0 {
			timer.Reset(again)
		}

		r.ResetRestartBackoff()
	}
}

// master is what the controller remembers between passes.
type master struct {
	*MasterController

	runtime controller.Runtime
	logger  *zap.Logger
	config  *config.Config

	status  resources.MasterStatusSpec
	patient patient
	// wanted is set while a ContainerSpec of generation stands.
	wanted     bool
	generation uint64
	started    time.Time
	failures   int
	// mountedHere: this run of antlerd mounted the file system, so nothing that
	// ran before can be on it.
	mountedHere bool
	// inventory is what is known of the containers.
	inventory resources.InventorySpec
	// endingSince is when it began to wait for the end of the last mfsmaster.
	endingSince time.Time
	// running is the container as last reported, killed the process that was
	// sent SIGKILL.
	running resources.ContainerStatusSpec
	killed  int
	// silentSince is when the first of the failures was, silent the process as it
	// was then, activity as it was at the last.
	silentSince      time.Time
	silent, activity process.Activity
	// lookedAt is when activity was taken of a master that starts.
	lookedAt time.Time
	// ending: mfsmaster ran when it began to stop, at stoppingSince, and has not ended.
	ending        bool
	stoppingSince time.Time
	// announced is the process whose start was told.
	announced int
	// holding: clients' requests are kept out since the master was started or a switchover began, which
	// answered for the first time at answeredAt. See admit. stuck: the door can't be
	// opened, and the log says so.
	holding, stuck bool
	answeredAt     time.Time
	// inARow is how many restarts there were since a master was steady.
	inARow int
	// stumbled: the last start ended before the master answered.
	stumbled bool
	// frozen: the replica's I/O waits for the quorum's word. A master that waits
	// for its disk can't answer, and killing it would change nothing.
	frozen bool
	// nextDump is what Disk.NextDump said last.
	nextDump uint64
	// room is sent to when what is under way to make some has ended; see makeRoom. low: there is little, and
	// tidied is how much was free when some was made last.
	room   <-chan room
	low    bool
	tidied uint64
}

// pass does what is next and says when to come again (0: when something
// changes).
func (m *master) pass(ctx context.Context) (time.Duration, error) {
	spec, err := m.read(ctx)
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

	var again time.Duration

	if spec.Run {
		again, err = m.takeOver(ctx, spec)
	} else {
		again, err = m.giveUp(ctx, spec)
	}

	if err != nil {
		m.logger.Warn("master", zap.Error(err))
		m.status.Error = err.Error()
		again = time.Second
	}

	return again, m.report(ctx)
}

// read the inputs; no spec means that nothing is known yet.
func (m *master) read(ctx context.Context) (*resources.MasterSpecSpec, error) {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, m.runtime, resources.NodeConfigID)
	if err != nil {
		return nil, fmt.Errorf("read configuration: %w", err)
	}

	m.config = cfg.TypedSpec().Config

	// It is written after the container's status, and so read before it: one that is complete
	// by now says that what ran before is in the status that follows.
	inventory, err := resources.Spec[*resources.Inventory](ctx, m.runtime, resources.InventoryID)
	if err != nil {
		return nil, err
	}

	m.inventory = resources.InventorySpec{}
	if inventory != nil {
		m.inventory = *inventory
	}

	m.running = resources.ContainerStatusSpec{}

	container, err := resources.Spec[*resources.ContainerStatus](ctx, m.runtime, Container)
	if err != nil {
		return nil, err
	}

	if container != nil {
		m.running = *container
	}

	replica, err := resources.Spec[*resources.ReplicaStatus](ctx, m.runtime, resources.ReplicaStatusID)
	if err != nil {
		return nil, err
	}

	m.frozen = replica != nil && replica.Suspended != ""

	return resources.Spec[*resources.MasterSpec](ctx, m.runtime, resources.MasterSpecID)
}

// report the status, and to the replica what is made of it.
func (m *master) report(ctx context.Context) error {
	err := safe.WriterModify(ctx, m.runtime, resources.NewDeviceUse(), func(res *resources.DeviceUse) error {
		res.TypedSpec().Mounted = m.status.Mounted
		res.TypedSpec().Alive = m.running.Running && m.running.PID != m.killed || m.wanted && !m.running.Running

		return nil
	})
	if err != nil {
		return fmt.Errorf("report the use of the replica: %w", err)
	}

	return m.reportStatus(ctx)
}

func (m *master) reportStatus(ctx context.Context) error {
	err := safe.WriterModify(ctx, m.runtime, resources.NewMasterStatus(), func(res *resources.MasterStatus) error {
		*res.TypedSpec() = m.status

		return nil
	})
	if err != nil {
		return fmt.Errorf("report master: %w", err)
	}

	return nil
}

// enter a phase, visible to others at once, since the step that follows may
// take long.
func (m *master) enter(ctx context.Context, phase resources.MasterPhase) error {
	m.status.Phase = phase

	return m.report(ctx)
}

func (m *master) emit(kind events.Kind, format string, args ...any) {
	m.Events.Emit(kind, m.status.Epoch, fmt.Sprintf(format, args...))
}

// kill sends SIGKILL; afterwards the process can tell nobody anything.
func (m *master) kill(ctx context.Context) error {
	err := m.Killer.Kill(ctx, Container, syscall.SIGKILL)
	if err != nil {
		return fmt.Errorf("kill mfsmaster: %w", err)
	}

	m.killed = m.running.PID

	return nil
}

// fail says that this node can't serve in this epoch.
func (m *master) fail(err error) {
	m.status.Phase, m.status.Answering, m.status.Error = resources.MasterPhaseFailed, false, err.Error()
	m.emit(events.MetadataFailed, "%v", err)
}
