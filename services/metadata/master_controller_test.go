package metadata_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/host/process"
	"antler/services/metadata"
	"antler/services/mfs/files"
	"antler/services/timing"
)

// fakeNode implements all of MasterController's dependencies, and records the calls.
type fakeNode struct {
	mu         sync.Mutex
	filesystem bool
	mounted    bool
	stored     files.Stored
	healthErr  error
	// used is the used part of 1 GiB. Prune can free prunable bytes of it, but while mfsmaster runs only if
	// prunableWhileRunning is set. dump is the size of the next dump.
	used, prunable, dump uint64
	prunableWhileRunning bool
	// pruneBlock, if set, blocks Prune until it is closed.
	pruneBlock   chan struct{}
	unresponsive bool
	// repaired is the result of Repair.
	repaired string
	// noCopy means that no restore is staged on this node.
	noCopy bool
	// alive means that an mfsmaster process exists.
	alive        bool
	chunkservers int
	space        uint64
	// gateErr is the result of Allow.
	gateErr error
	// exitUnreported means that containerd does not report the exit after a kill.
	exitUnreported bool
	// reachable means that this node still has the floating address.
	reachable bool
	// fastClock advances the clock by a minute on every reading.
	fastClock bool
	// slow means that the master makes progress although it does not respond.
	slow  bool
	lossy bool
	// fastShutdown is closed when the node begins a fast shutdown. If it is set, the settle time is an hour and Save
	// blocks until it is canceled.
	fastShutdown chan struct{}
	// afterRestart means that antlerd has just restarted and the container inventory is incomplete.
	afterRestart bool
	// ahead is the clock's offset.
	ahead   time.Duration
	samples uint64
	// passes counts the controller's reconcile passes.
	passes  int
	calls   []string
	version uint64
	ctx     context.Context
	state   state.State
}

func (m *fakeNode) record(call string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.calls = append(m.calls, call)
}

func (m *fakeNode) called(call string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, recorded := range m.calls {
		if recorded == call {
			return true
		}
	}

	return false
}

// only returns the recorded calls that are among names, in order.
func (m *fakeNode) only(names ...string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()

	var out []string

	for _, recorded := range m.calls {
		if slices.Contains(names, recorded) {
			out = append(out, recorded)
		}
	}

	return out
}

func (m *fakeNode) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()

	change()
}

func (m *fakeNode) HasFileSystem(string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.filesystem, nil
}

func (m *fakeNode) Format(context.Context, string) error {
	m.record("format")
	m.set(func() { m.filesystem = true })

	return nil
}

func (m *fakeNode) Mount(context.Context, string) error {
	m.record("mount")
	m.set(func() { m.mounted = true })

	return nil
}

func (m *fakeNode) Mounted() (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.passes++

	return m.mounted, nil
}

func (m *fakeNode) Prepare(empty bool) error {
	m.record("prepare")

	if empty {
		m.set(func() { m.stored = files.Stored{New: true} })
	}

	return nil
}

func (m *fakeNode) Repair() (string, error) {
	m.record("repair")

	return m.repaired, nil
}

func (m *fakeNode) Install(want files.Stored, _ uint64) error {
	m.record(fmt.Sprintf("install %d", want.Version))

	if m.noCopy {
		return errors.New("no staged copy")
	}

	m.set(func() { m.stored = want })

	return nil
}

func (m *fakeNode) Stored(bool) (files.Stored, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.stored, nil
}

func (m *fakeNode) LastTime() (time.Time, error) { return time.Unix(1000, 0), nil }

func (m *fakeNode) NextDump() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.dump
}

func (m *fakeNode) Prune(running bool) (string, error) {
	m.mu.Lock()
	block := m.pruneBlock
	m.mu.Unlock()

	if block != nil {
		<-block
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if m.prunable == 0 || running && !m.prunableWhileRunning {
		return "", nil
	}

	m.used -= m.prunable
	m.prunable = 0

	return "a copy", nil
}

func (m *fakeNode) observeTime(source string, at time.Time) {
	m.record(fmt.Sprintf("observed %s: %d", source, at.Unix()))
}

func (m *fakeNode) Healthy() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return 1<<30 - m.used, m.healthErr
}

func (m *fakeNode) Unmount(context.Context) error {
	m.record("unmount")
	m.set(func() { m.mounted = false })

	return nil
}

func (m *fakeNode) Probe(context.Context) (metadata.Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.unresponsive {
		return metadata.Info{}, errors.New("no response")
	}

	return metadata.Info{Version: "4.57.5", MetaVersion: m.version, MetadataID: 7, Chunkservers: m.chunkservers, TotalSpace: m.space}, nil
}

func (m *fakeNode) Save(ctx context.Context) error {
	m.record("save")

	if m.fastShutdown == nil {
		return nil
	}

	<-ctx.Done()

	return ctx.Err()
}

func (m *fakeNode) Allow() error {
	m.record("allow")

	m.mu.Lock()
	defer m.mu.Unlock()

	return m.gateErr
}

func (m *fakeNode) DropRequests() error {
	m.record("drop requests")

	return nil
}

func (m *fakeNode) DropAll() error {
	m.record("drop all")

	return nil
}

func (m *fakeNode) Alive(string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.alive, nil
}

func (m *fakeNode) now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.fastClock {
		m.ahead += time.Minute
	}

	return time.Now().Add(m.ahead)
}

func (m *fakeNode) activity(int) process.Activity {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.samples++

	a := process.Activity{At: time.Now(), State: "S"}
	if m.slow {
		a.Turns, a.Waited = m.samples, time.Duration(m.samples)*time.Hour
	}

	return a
}

func (m *fakeNode) Kill(context.Context, string, syscall.Signal) error {
	m.record("kill")

	m.mu.Lock()
	unreported := m.exitUnreported
	m.mu.Unlock()

	if unreported {
		return nil
	}

	return m.setRunning(false)
}

func (m *fakeNode) Emit(kind events.Kind, _ uint64, _ string) { m.record(string(kind)) }

// setRunning reports the container's state as the containers service would.
func (m *fakeNode) setRunning(setRunning bool) error {
	return m.report(func(s *resources.ContainerStatusSpec, generation uint64) {
		s.Running, s.PID, s.Digest = setRunning, 100, "d"

		if setRunning {
			s.Generation, s.Standby = generation, false
		}
	})
}

// report updates the container status. generation is that of the container spec.
func (m *fakeNode) report(change func(s *resources.ContainerStatusSpec, generation uint64)) error {
	spec, err := m.state.Get(m.ctx, resources.NewContainerSpec(metadata.Container).Metadata())

	var generation uint64
	if err == nil {
		generation = spec.(*resources.ContainerSpec).TypedSpec().Generation
	}

	status := resources.NewContainerStatus(metadata.Container)

	_, err = m.state.Get(m.ctx, status.Metadata())
	if state.IsNotFoundError(err) {
		err = m.state.Create(m.ctx, status)
	}

	if err != nil {
		return err
	}

	_, err = m.state.UpdateWithConflicts(m.ctx, status.Metadata(), func(r resource.Resource) error {
		change(r.(*resources.ContainerStatus).TypedSpec(), generation)

		return nil
	}, state.WithUpdateOwner(""))

	return err
}

func start(t *testing.T, m *fakeNode) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	m.ctx, m.state = ctx, state.WrapCore(namespaced.NewState(inmem.Build))

	timing := timing.Default()
	timing.ProbeInterval, timing.SettleTime, timing.DrainTime = 5*time.Millisecond, time.Millisecond, time.Millisecond

	if m.fastShutdown != nil {
		timing.SettleTime, timing.StopDeadline = time.Hour, time.Hour
	}

	r, err := runtime.NewRuntime(m.state, zaptest.NewLogger(t))
	require.NoError(t, err)
	cfg := &config.Config{}
	if m.lossy {
		cfg.Cluster.Storage.Durability = config.DurabilityLoseSecondsOnPowerCut
	}

	require.NoError(t, m.state.Create(ctx, resources.NewNodeConfig(cfg)))

	inventory := resources.NewInventory()
	inventory.TypedSpec().Complete = !m.afterRestart
	require.NoError(t, m.state.Create(ctx, inventory))

	require.NoError(t, r.RegisterController(&metadata.MasterController{
		Disk: m, Prober: m, Killer: m, Events: m, Timing: timing, Now: m.now, Activity: m.activity, ObserveTime: m.observeTime,
		SelfFence: func(reason string) error { m.record("self-fence: " + reason); return nil },
		Reachable: func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()

			return m.reachable
		},
		Gate: m, FastShutdown: m.fastShutdown, FastShutdownSaveTimeout: time.Millisecond,
	}))

	var running sync.WaitGroup

	running.Go(func() { assert.NoError(t, r.Run(ctx)) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

func (m *fakeNode) setSpec(t *testing.T, setSpec resources.MasterSpecSpec) {
	t.Helper()

	spec := resources.NewMasterSpec()

	_, err := m.state.Get(m.ctx, spec.Metadata())
	if state.IsNotFoundError(err) {
		*spec.TypedSpec() = setSpec
		require.NoError(t, m.state.Create(m.ctx, spec))

		return
	}

	_, err = m.state.UpdateWithConflicts(m.ctx, spec.Metadata(), func(r resource.Resource) error {
		*r.(*resources.MasterSpec).TypedSpec() = setSpec

		return nil
	})
	require.NoError(t, err)
}

func (m *fakeNode) awaitStatus(t *testing.T, check func(*resources.MasterStatusSpec, *assert.Assertions)) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, resources.MasterStatusID, func(r *resources.MasterStatus, a *assert.Assertions) {
		check(r.TypedSpec(), a)
	})
}

// runContainer waits until the container of this generation is requested, and reports it as running.
func (m *fakeNode) runContainer(t *testing.T, generation uint64) {
	t.Helper()

	m.awaitStartRequest(t, generation)
	require.NoError(t, m.setRunning(true))
}

func (m *fakeNode) awaitStartRequest(t *testing.T, generation uint64) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(generation, r.TypedSpec().Generation)
		a.False(r.TypedSpec().Stopped)
	})
}

// setBusy reports whether a containerd call is in progress, and waits until the controller has seen that.
func (m *fakeNode) setBusy(t *testing.T, setBusy bool) {
	t.Helper()

	require.NoError(t, m.report(func(s *resources.ContainerStatusSpec, _ uint64) { s.Busy = setBusy }))
	m.awaitPass(t)
}

// awaitPass waits for a complete reconcile pass. It counts two, because one may already be in progress.
func (m *fakeNode) awaitPass(t *testing.T) {
	t.Helper()

	m.mu.Lock()
	before := m.passes
	m.mu.Unlock()

	require.Eventually(t, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()

		return m.passes >= before+2
	}, 10*time.Second, time.Millisecond)
}

// stopContainer waits until the container is requested to stop, and reports it as stopped.
func (m *fakeNode) stopContainer(t *testing.T, generation uint64) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(generation, r.TypedSpec().Generation)
		a.True(r.TypedSpec().Stopped)
	})
	require.NoError(t, m.report(func(s *resources.ContainerStatusSpec, generation uint64) {
		s.Running, s.Standby, s.StandbyGeneration = false, true, generation
	}))
}

func serve(t *testing.T, m *fakeNode, spec resources.MasterSpecSpec) {
	t.Helper()

	start(t, m)
	m.setSpec(t, spec)
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.True(s.Answering)
	})
}

// awaitSamples waits until the process's activity has been sampled the given number of times.
func (m *fakeNode) awaitSamples(t *testing.T, times uint64) {
	t.Helper()

	require.Eventually(t, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()

		return m.samples >= times
	}, 10*time.Second, time.Millisecond)
}

func formattedNode() *fakeNode {
	return &fakeNode{filesystem: true, version: 50, stored: files.Stored{Version: 50, ID: 7}}
}

func TestFirstBootFormatsAndWaitsForQuorum(t *testing.T) {
	m := &fakeNode{version: 1}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0", Format: true})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.called("format"))
}

func TestRestoreFormatsBlankReplica(t *testing.T) {
	m := &fakeNode{version: 40}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", MinMetaVersion: 40, MetadataID: 7})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"format", "mount", "install 40"}, m.only("format", "mount", "install 40"))
}

// Only one node has the staged copy. Another node that is granted an epoch before the copy is installed must step
// down.
func TestRestoreFailsWithoutStagedCopy(t *testing.T) {
	m := &fakeNode{filesystem: true, noCopy: true}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Equal("no staged copy", s.Error)
		a.False(s.Formatted)
	})
}

func TestFormatRequiresConsent(t *testing.T) {
	m := &fakeNode{}
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "has no file system")
	})
	require.False(t, m.called("format"))
}

func TestOlderMetadataIsNotStarted(t *testing.T) {
	m := formattedNode()
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 51, MetadataID: 7})

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "would destroy newer data")
	})
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)
}

func TestMasterThatLoadedOlderMetadataIsKilled(t *testing.T) {
	m := formattedNode()
	m.version = 40
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50, MetadataID: 7})
	m.runContainer(t, 1)

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.False(s.Answering)
	})
	require.True(t, m.called("kill"))
}

// On a busy machine, discovering the container takes long.
func TestRunningMasterIsAdoptedAfterSlowDiscovery(t *testing.T) {
	m := formattedNode()
	m.mounted, m.afterRestart = true, true
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(3), s.Epoch) })
	m.set(func() { m.ahead = time.Hour })

	found := resources.NewContainerStatus(metadata.Container)
	found.TypedSpec().Unknown = true
	require.NoError(t, m.state.Create(m.ctx, found))

	_, err := m.state.UpdateWithConflicts(m.ctx, resources.NewInventory().Metadata(), func(r resource.Resource) error {
		r.(*resources.Inventory).TypedSpec().Complete = true

		return nil
	})
	require.NoError(t, err)

	// A reconcile pass in this state starts nothing.
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 4, MinMetaVersion: 50, MetadataID: 7})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(4), s.Epoch) })

	_, err = m.state.UpdateWithConflicts(m.ctx, found.Metadata(), func(r resource.Resource) error {
		*r.(*resources.ContainerStatus).TypedSpec() = resources.ContainerStatusSpec{
			Running: true, PID: 100, Adopted: true, Generation: 7, Digest: "d",
		}

		return nil
	})
	require.NoError(t, err)

	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(uint64(7), r.TypedSpec().Generation)
	})
}

// At boot, containerd starts later than DRBD.
func TestStartSkipsInventoryAfterFreshMount(t *testing.T) {
	m := formattedNode()
	m.afterRestart = true
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.runContainer(t, 1)
	require.True(t, m.called("mount"))
}

func TestUnresponsiveMasterIsRestarted(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive = true })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))

	m.set(func() { m.unresponsive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
}

// A killed master may leave a torn line, to which the next one would append. The data directory must not be prepared
// while any process can still write to it.
func TestRestartPreparesDirectoryAfterExit(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive = true })
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseRestarting, s.Phase)
	})
	m.stopContainer(t, 2)

	m.record("gone")
	m.set(func() { m.alive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
	require.Equal(t, []string{"prepare", "gone", "prepare"}, m.only("prepare", "gone"))
	require.Equal(t, []string{"mount"}, m.only("mount", "unmount"))
}

func TestOnlyConsecutiveRestartsFailNode(t *testing.T) {
	for served, want := range map[time.Duration]resources.MasterPhase{time.Minute: resources.MasterPhaseFailed, time.Hour: resources.MasterPhaseRestarting} {
		t.Run(served.String(), func(t *testing.T) {
			m := formattedNode()
			serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

			for restart := uint64(1); restart <= metadata.MaxRestarts; restart++ {
				require.NoError(t, m.setRunning(false))
				m.stopContainer(t, 2*restart)
				m.runContainer(t, 2*restart+1)
				m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
					a.Equal(resources.MasterPhaseServing, s.Phase)
				})
			}

			m.set(func() { m.ahead += served })
			m.awaitPass(t)
			m.awaitPass(t)
			require.NoError(t, m.setRunning(false))
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(want, s.Phase) })
		})
	}
}

// The repair runs only after a failed start, because it reads every change.
func TestRepairRunsOnlyAfterFailedStart(t *testing.T) {
	m := formattedNode()
	m.unresponsive, m.repaired = true, "a session was missing"

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStarting, s.Phase)
	})
	require.False(t, m.called("repair"))

	require.NoError(t, m.setRunning(false))
	m.stopContainer(t, 2)
	m.set(func() { m.unresponsive = false })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"prepare", "prepare", "repair", "metadata.mended"}, m.only("prepare", "repair", "metadata.mended"))

	// The exit of a master that has served is not a failed start.
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(2, s.Restarts) })
	m.stopContainer(t, 4)
	m.runContainer(t, 5)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Len(t, m.only("repair"), 1)
}

// An in-place restart also refuses metadata that is older than the version record.
func TestRestartRejectsOlderMetadata(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50})

	m.set(func() { m.stored.Version = 49 })
	require.NoError(t, m.setRunning(false))
	m.stopContainer(t, 2)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "ends at version 49")
	})
}

// An interrupted container creation would start from scratch and take just as long.
func TestContainerCreationIsNotInterrupted(t *testing.T) {
	for name, stage := range map[string]func(t *testing.T, m *fakeNode){
		"did not start": func(t *testing.T, m *fakeNode) { m.awaitStartRequest(t, 1) },
		"did not exit": func(t *testing.T, m *fakeNode) {
			m.runContainer(t, 1)
			m.set(func() { m.alive = true })
			require.NoError(t, m.setRunning(false))
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(1, s.Restarts) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := formattedNode()

			start(t, m)
			m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
			stage(t, m)

			m.setBusy(t, true)

			killed := len(m.only("kill"))

			m.set(func() { m.ahead += 2 * time.Minute })
			m.awaitPass(t)
			require.Len(t, m.only("kill"), killed)

			m.setBusy(t, false)
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Contains(s.Error, name) })

			// The wait has a timeout, because another node may do better.
			m.setBusy(t, true)
			m.set(func() { m.ahead += time.Hour })
			m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
				a.Equal(resources.MasterPhaseFailed, s.Phase)
				a.Contains(s.Error, "containerd did not create")
			})
		})
	}
}

func TestContainerCreationTimeoutFailsNode(t *testing.T) {
	m := formattedNode()

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)
	m.setBusy(t, true)
	m.set(func() { m.ahead += time.Hour })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "containerd did not create")
		a.Zero(s.Restarts)
	})
}

// The time spent creating the container does not count toward the startup timeout.
func TestStartupTimeoutExcludesContainerCreation(t *testing.T) {
	m := formattedNode()
	m.unresponsive = true

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)
	m.setBusy(t, true)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.runContainer(t, 1)
	m.awaitPass(t)
	m.awaitPass(t)
	require.Empty(t, m.only("kill", "metadata.master-loading"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
}

// If a process that hangs in the kernel never exits, this node reports that it cannot serve.
func TestRestartTimesOutIfMasterNeverExits(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.fastClock = true, true })
	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "the previous mfsmaster did not exit")
	})
	require.Equal(t, []string{"prepare"}, m.only("prepare"))
}

// With an unresponsive disk the master cannot even exit, which blocks the failover to the other replica.
func TestNodeSelfFencesIfMasterHangsInKernel(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive, m.alive, m.exitUnreported = true, true, true })
	require.Eventually(t, func() bool { return m.called("kill") }, 10*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.Empty(t, m.only("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S"))

	m.set(func() { m.ahead += 6 * time.Second })
	require.Eventually(t, func() bool {
		return m.called("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S")
	}, 10*time.Second, time.Millisecond)
}

func TestSlowMasterIsNotKilled(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.unresponsive, m.slow = true, true })
	m.awaitSamples(t, 6)
	require.False(t, m.called("kill"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Answering) })
}

func TestLoadingMasterIsNotKilled(t *testing.T) {
	m := startingNode(t, true)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 2)
	m.awaitPass(t)
	require.True(t, m.called("metadata.master-loading"))
	require.Empty(t, m.only("kill"))

	m.set(func() { m.unresponsive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
}

func TestStartupWithoutProgressIsRestarted(t *testing.T) {
	m := startingNode(t, false)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.awaitSamples(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(1, s.Restarts)
		a.Contains(s.Error, "did not respond within 30s")
	})
}

// A restart would take just as long, and another node may do better.
func TestLoadTimeoutFailsNode(t *testing.T) {
	m := startingNode(t, true)

	m.set(func() { m.ahead += time.Hour })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "still busy 15m")
	})
}

// startingNode returns a node whose master is running but has not responded yet.
func startingNode(t *testing.T, slow bool) *fakeNode {
	t.Helper()

	m := formattedNode()
	m.unresponsive, m.slow = true, slow

	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.runContainer(t, 1)
	m.awaitPass(t)

	return m
}

func TestMasterIsStoppedWhenItsFileSystemFails(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.healthErr = errors.New("read-only") })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "read-only")
	})
	require.True(t, m.called("kill"))
}

func TestClockIsCheckedAgainstMetadataBeforeStart(t *testing.T) {
	m := formattedNode()
	start(t, m)
	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.awaitStartRequest(t, 1)

	const observed = "observed the last metadata change: 1000"

	require.Equal(t, []string{observed, "drop requests"}, m.only(observed, "drop requests"))
}

// The next dump can happen between two checks. Pruning earlier dumps frees the space for it.
func TestPruneFreesSpaceForNextDump(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.dump, m.prunable, m.prunableWhileRunning = 1<<29, 1<<29, 1<<28, true })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.EqualValues(1<<28, s.ReplicaFree)
	})
	require.False(t, m.called("kill"))
}

// A week of changelogs may not fit, which must not require an operator.
func TestPruneRunsWhenSpaceIsLow(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.prunable, m.prunableWhileRunning = 1<<30-constants.LowReplicaFree+1, 1<<29, true })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Greater(s.ReplicaFree, uint64(1<<29))
	})
	require.False(t, m.called("kill"))
}

// The disk may hang during the prune, and mfsmaster with it.
func TestSupervisionContinuesDuringPrune(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	block := make(chan struct{})
	m.set(func() {
		m.pruneBlock, m.used, m.prunable, m.prunableWhileRunning = block, 1<<30-constants.LowReplicaFree+1, 1<<29, true
	})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Less(s.ReplicaFree, uint64(constants.LowReplicaFree))
	})
	m.set(func() { m.unresponsive = true })
	m.stopContainer(t, 2)
	require.True(t, m.called("kill"))

	// The data directory is not prepared concurrently with the prune.
	m.awaitPass(t)
	require.Len(t, m.only("prepare"), 1)

	m.set(func() { m.unresponsive = false })
	close(block)
	m.runContainer(t, 3)
}

// Expendable files are removed automatically.
func TestFullFileSystemIsPrunedAndMasterRestarted(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used, m.prunable = 1<<30, 1<<29 })
	m.stopContainer(t, 2)
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.called("kill"))
}

// The other replica is equally full, and an operator can free space only while the file system is mounted.
func TestFullFileSystemStopsMasterUntilSpaceIsFreed(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.used = 1<<30 - constants.MinReplicaFree + 1 })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFull, s.Phase)
		a.True(s.Mounted)
		a.False(s.Answering)
		a.Contains(s.Error, "is full (7 MiB free after the next metadata dump)")
		a.Contains(s.Error, "remove /var/lib/antler/meta/replica/saved-*")
	})
	require.True(t, m.called("kill"))
	m.stopContainer(t, 2)
	m.awaitPass(t)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(resources.MasterPhaseFull, s.Phase) })

	m.set(func() { m.used = 0 })
	m.runContainer(t, 3)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Empty(s.Error)
		a.EqualValues(1<<30, s.ReplicaFree)
	})
}

func TestLeaseLossKillsAndUnmounts(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.True(t, m.called("kill"))
	rtestutils.AssertResource(m.ctx, t, m.state, resources.DeviceUseID, func(r *resources.DeviceUse, a *assert.Assertions) {
		a.False(r.TypedSpec().Mounted)
		a.False(r.TypedSpec().Alive)
	})
}

// With one chunkserver connected, writes would be acknowledged with a single copy.
func TestAdmissionWaitsForChunkservers(t *testing.T) {
	m := formattedNode()
	m.chunkservers = 1
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.Equal(t, []string{"prepare", "drop requests"}, m.only("prepare", "drop requests", "allow"))

	m.set(func() { m.chunkservers = 2 })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"), "the gate is opened once")

	// MooseFS itself handles a chunkserver that disconnects later.
	m.set(func() { m.chunkservers = 0 })
	m.awaitPass(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"))
}

// Until it has totaled the space, the master reports "no space" to every user but root.
func TestAdmissionWaitsForTotalSpaceInLossyMode(t *testing.T) {
	m := formattedNode()
	m.lossy, m.chunkservers = true, 2
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.False(t, m.called("allow"))

	m.set(func() { m.space = 1 << 30 })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
}

func TestAdmissionRetriesFailedGate(t *testing.T) {
	m := formattedNode()
	m.gateErr = errors.New("no nftables")
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return len(m.only("allow")) > 2 }, 5*time.Second, time.Millisecond)
	require.False(t, m.called("metadata.clients-admitted"))

	m.set(func() { m.gateErr = nil })
	require.Eventually(t, func() bool { return m.called("metadata.clients-admitted") }, 5*time.Second, time.Millisecond)
}

func TestAdmissionProceedsAfterChunkserverTimeout(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.awaitPass(t)
	require.False(t, m.called("allow"))

	m.set(func() { m.ahead += timing.Default().ChunkserverWait })
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)
}

// Clients are waiting for the next holder, and the kernel knows of the exit before containerd does.
func TestStepDownDoesNotWaitForContainerdExitReport(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.exitUnreported = true, true })
	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	require.Eventually(t, func() bool { return m.called("kill") }, 5*time.Second, time.Millisecond)
	m.awaitPass(t)
	require.False(t, m.called("unmount"), "the process may still write")

	m.set(func() { m.alive = false })
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Len(t, m.only("kill"), 1)
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

func TestSwitchoverSavesAndDrainsBeforeKill(t *testing.T) {
	m := formattedNode()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

// The switchover target has failed. A master that keeps serving must be reachable, whichever steps were already taken.
func TestCanceledSwitchoverReadmitsClients(t *testing.T) {
	m := formattedNode()
	m.reachable = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.called("allow") }, 5*time.Second, time.Millisecond)

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.called("drop all") }, 5*time.Second, time.Millisecond)

	m.setSpec(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.only("allow", "drop all")[len(m.only("allow", "drop all"))-1] == "allow" }, 5*time.Second, time.Millisecond)
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.False(t, m.called("kill"))
}

func TestFastShutdownCutsSaveAndSettleShort(t *testing.T) {
	m := formattedNode()
	m.fastShutdown = make(chan struct{})
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.called("save") }, 5*time.Second, time.Millisecond)

	close(m.fastShutdown) // during the save
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
}

// If mfsmaster writes its changelog in the background, only a graceful stop writes all of it.
func TestSwitchoverStopsGracefullyInLossyMode(t *testing.T) {
	m := formattedNode()
	m.lossy = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.setSpec(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
	require.False(t, m.called("unmount"), "mfsmaster is still saving its metadata")

	require.NoError(t, m.setRunning(false))
	m.awaitStatus(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.False(t, m.called("kill"))
}
