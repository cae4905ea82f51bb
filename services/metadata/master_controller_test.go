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
type machine struct {
	mu         sync.Mutex
	filesystem bool
	mounted    bool
	stored     files.Stored
	sick       error
	// used is the used part of 1 GiB. Prune can free prunable bytes of it, but while mfsmaster runs only if
	// prunableWhileRunning is set. dump is the size of the next dump.
	filled, expendable, dump uint64
	older                    bool
	// pruneBlock, if set, blocks Prune until it is closed.
	hangs  chan struct{}
	silent bool
	// repaired is the result of Repair.
	mended string
	// noCopy means that no restore is staged on this node.
	noCopy bool
	// alive means that an mfsmaster process exists.
	alive        bool
	chunkservers int
	space        uint64
	// gateErr is the result of Allow.
	jammed error
	// exitUnreported means that containerd does not report the exit after a kill.
	unheard bool
	// reachable means that this node still has the floating address.
	reachable bool
	// fastClock advances the clock by a minute on every reading.
	hurried bool
	// slow means that the master makes progress although it does not respond.
	slow  bool
	lossy bool
	// fastShutdown is closed when the node begins a fast shutdown. If it is set, the settle time is an hour and Save
	// blocks until it is canceled.
	hurry chan struct{}
	// afterRestart means that antlerd has just restarted and the container inventory is incomplete.
	afterRestart bool
	// ahead is the clock's offset.
	ahead  time.Duration
	looked uint64
	// passes counts the controller's reconcile passes.
	passes  int
	done    []string
	version uint64
	ctx     context.Context
	state   state.State
}

func (m *machine) did(what string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.done = append(m.done, what)
}

func (m *machine) was(what string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()

	for _, done := range m.done {
		if done == what {
			return true
		}
	}

	return false
}

// only returns the recorded calls that are among names, in order.
func (m *machine) only(names ...string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()

	var out []string

	for _, done := range m.done {
		if slices.Contains(names, done) {
			out = append(out, done)
		}
	}

	return out
}

func (m *machine) set(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()

	change()
}

func (m *machine) HasFileSystem(string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.filesystem, nil
}

func (m *machine) Format(context.Context, string) error {
	m.did("format")
	m.set(func() { m.filesystem = true })

	return nil
}

func (m *machine) Mount(context.Context, string) error {
	m.did("mount")
	m.set(func() { m.mounted = true })

	return nil
}

func (m *machine) Mounted() (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.passes++

	return m.mounted, nil
}

func (m *machine) Prepare(empty bool) error {
	m.did("prepare")

	if empty {
		m.set(func() { m.stored = files.Stored{New: true} })
	}

	return nil
}

func (m *machine) Mend() (string, error) {
	m.did("repair")

	return m.mended, nil
}

func (m *machine) Install(want files.Stored, _ uint64) error {
	m.did(fmt.Sprintf("install %d", want.Version))

	if m.noCopy {
		return errors.New("no staged copy")
	}

	m.set(func() { m.stored = want })

	return nil
}

func (m *machine) Stored(bool) (files.Stored, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.stored, nil
}

func (m *machine) LastTime() (time.Time, error) { return time.Unix(1000, 0), nil }

func (m *machine) NextDump() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.dump
}

func (m *machine) MakeRoom(running bool) (string, error) {
	m.mu.Lock()
	hangs := m.hangs
	m.mu.Unlock()

	if hangs != nil {
		<-hangs
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if m.expendable == 0 || running && !m.older {
		return "", nil
	}

	m.filled -= m.expendable
	m.expendable = 0

	return "a copy", nil
}

func (m *machine) heard(source string, at time.Time) {
	m.did(fmt.Sprintf("observed %s: %d", source, at.Unix()))
}

func (m *machine) Healthy() (uint64, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return 1<<30 - m.filled, m.sick
}

func (m *machine) Unmount(context.Context) error {
	m.did("unmount")
	m.set(func() { m.mounted = false })

	return nil
}

func (m *machine) Probe(context.Context) (metadata.Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.silent {
		return metadata.Info{}, errors.New("no response")
	}

	return metadata.Info{Version: "4.57.5", MetaVersion: m.version, MetadataID: 7, Chunkservers: m.chunkservers, TotalSpace: m.space}, nil
}

func (m *machine) Save(ctx context.Context) error {
	m.did("save")

	if m.hurry == nil {
		return nil
	}

	<-ctx.Done()

	return ctx.Err()
}

func (m *machine) Allow() error {
	m.did("allow")

	m.mu.Lock()
	defer m.mu.Unlock()

	return m.jammed
}

func (m *machine) DropRequests() error {
	m.did("drop requests")

	return nil
}

func (m *machine) DropAll() error {
	m.did("drop all")

	return nil
}

func (m *machine) Alive(string) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	return m.alive, nil
}

func (m *machine) now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.hurried {
		m.ahead += time.Minute
	}

	return time.Now().Add(m.ahead)
}

func (m *machine) activity(int) process.Activity {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.looked++

	a := process.Activity{At: time.Now(), State: "S"}
	if m.slow {
		a.Turns, a.Waited = m.looked, time.Duration(m.looked)*time.Hour
	}

	return a
}

func (m *machine) Kill(context.Context, string, syscall.Signal) error {
	m.did("kill")

	m.mu.Lock()
	unheard := m.unheard
	m.mu.Unlock()

	if unheard {
		return nil
	}

	return m.running(false)
}

func (m *machine) Emit(kind events.Kind, _ uint64, _ string) { m.did(string(kind)) }

// setRunning reports the container's state as the containers service would.
func (m *machine) running(running bool) error {
	return m.report(func(s *resources.ContainerStatusSpec, asked uint64) {
		s.Running, s.PID, s.Digest = running, 100, "d"

		if running {
			s.Generation, s.Standby = asked, false
		}
	})
}

// report updates the container status. generation is that of the container spec.
func (m *machine) report(change func(s *resources.ContainerStatusSpec, asked uint64)) error {
	spec, err := m.state.Get(m.ctx, resources.NewContainerSpec(metadata.Container).Metadata())

	var asked uint64
	if err == nil {
		asked = spec.(*resources.ContainerSpec).TypedSpec().Generation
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
		change(r.(*resources.ContainerStatus).TypedSpec(), asked)

		return nil
	}, state.WithUpdateOwner(""))

	return err
}

func start(t *testing.T, m *machine) {
	t.Helper()

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	m.ctx, m.state = ctx, state.WrapCore(namespaced.NewState(inmem.Build))

	timing := timing.Default()
	timing.ProbeInterval, timing.SettleTime, timing.DrainTime = 5*time.Millisecond, time.Millisecond, time.Millisecond

	if m.hurry != nil {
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
		Disk: m, Prober: m, Killer: m, Events: m, Timing: timing, Now: m.now, Activity: m.activity, Heard: m.heard,
		Relieve: func(why string) error { m.did("self-fence: " + why); return nil },
		Reachable: func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()

			return m.reachable
		},
		Door: m, Hurry: m.hurry, HurriedSave: time.Millisecond,
	}))

	var running sync.WaitGroup

	running.Go(func() { assert.NoError(t, r.Run(ctx)) })
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
}

func (m *machine) want(t *testing.T, want resources.MasterSpecSpec) {
	t.Helper()

	spec := resources.NewMasterSpec()

	_, err := m.state.Get(m.ctx, spec.Metadata())
	if state.IsNotFoundError(err) {
		*spec.TypedSpec() = want
		require.NoError(t, m.state.Create(m.ctx, spec))

		return
	}

	_, err = m.state.UpdateWithConflicts(m.ctx, spec.Metadata(), func(r resource.Resource) error {
		*r.(*resources.MasterSpec).TypedSpec() = want

		return nil
	})
	require.NoError(t, err)
}

func (m *machine) becomes(t *testing.T, check func(*resources.MasterStatusSpec, *assert.Assertions)) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, resources.MasterStatusID, func(r *resources.MasterStatus, a *assert.Assertions) {
		check(r.TypedSpec(), a)
	})
}

// runContainer waits until the container of this generation is requested, and reports it as running.
func (m *machine) started(t *testing.T, generation uint64) {
	t.Helper()

	m.askedFor(t, generation)
	require.NoError(t, m.running(true))
}

func (m *machine) askedFor(t *testing.T, generation uint64) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(generation, r.TypedSpec().Generation)
		a.False(r.TypedSpec().Stopped)
	})
}

// setBusy reports whether a containerd call is in progress, and waits until the controller has seen that.
func (m *machine) busy(t *testing.T, busy bool) {
	t.Helper()

	require.NoError(t, m.report(func(s *resources.ContainerStatusSpec, _ uint64) { s.Busy = busy }))
	m.looksAgain(t)
}

// awaitPass waits for a complete reconcile pass. It counts two, because one may already be in progress.
func (m *machine) looksAgain(t *testing.T) {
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
func (m *machine) standsBy(t *testing.T, generation uint64) {
	t.Helper()

	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(generation, r.TypedSpec().Generation)
		a.True(r.TypedSpec().Stopped)
	})
	require.NoError(t, m.report(func(s *resources.ContainerStatusSpec, asked uint64) {
		s.Running, s.Standby, s.StandbyGeneration = false, true, asked
	}))
}

func serve(t *testing.T, m *machine, spec resources.MasterSpecSpec) {
	t.Helper()

	start(t, m)
	m.want(t, spec)
	m.started(t, 1)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.True(s.Answering)
	})
}

// awaitSamples waits until the process's activity has been sampled the given number of times.
func (m *machine) looks(t *testing.T, times uint64) {
	t.Helper()

	require.Eventually(t, func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()

		return m.looked >= times
	}, 10*time.Second, time.Millisecond)
}

func aged() *machine {
	return &machine{filesystem: true, version: 50, stored: files.Stored{Version: 50, ID: 7}}
}

func TestFirstBootFormatsOnceAndWaitsForTheRecord(t *testing.T) {
	m := &machine{version: 1}
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0", Format: true})

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 1, Device: "/dev/drbd0"})
	m.started(t, 1)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.was("format"))
}

func TestRestoreOnABlankReplica(t *testing.T) {
	m := &machine{version: 40}
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Formatted) })
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)

	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", MinMetaVersion: 40, MetadataID: 7})
	m.started(t, 1)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"format", "mount", "install 40"}, m.only("format", "mount", "install 40"))
}

// Only one node has the staged copy. Another node that is granted an epoch before the copy is installed must step
// down.
func TestRestoreWithoutACopyGivesUp(t *testing.T) {
	m := &machine{filesystem: true, noCopy: true}
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 9, Device: "/dev/drbd0", Format: true, MinMetaVersion: 40, MetadataID: 7})

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Equal("no staged copy", s.Error)
		a.False(s.Formatted)
	})
}

func TestWithoutConsentNothingIsFormatted(t *testing.T) {
	m := &machine{}
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "has no file system")
	})
	require.False(t, m.was("format"))
}

func TestOlderMetadataIsNotStarted(t *testing.T) {
	m := aged()
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 51, MetadataID: 7})

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "would destroy newer data")
	})
	rtestutils.AssertNoResource[*resources.ContainerSpec](m.ctx, t, m.state, metadata.Container)
}

func TestMasterThatLoadedOlderMetadataIsKilled(t *testing.T) {
	m := aged()
	m.version = 40
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50, MetadataID: 7})
	m.started(t, 1)

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.False(s.Answering)
	})
	require.True(t, m.was("kill"))
}

// On a busy machine, discovering the container takes long.
func TestAMasterThatRunsIsAdoptedHoweverLateItIsFound(t *testing.T) {
	m := aged()
	m.mounted, m.afterRestart = true, true
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(3), s.Epoch) })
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
	m.want(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 4, MinMetaVersion: 50, MetadataID: 7})
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(uint64(4), s.Epoch) })

	_, err = m.state.UpdateWithConflicts(m.ctx, found.Metadata(), func(r resource.Resource) error {
		*r.(*resources.ContainerStatus).TypedSpec() = resources.ContainerStatusSpec{
			Running: true, PID: 100, Adopted: true, Generation: 7, Digest: "d",
		}

		return nil
	})
	require.NoError(t, err)

	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.Equal(uint64(7), r.TypedSpec().Generation)
	})
}

// At boot, containerd starts later than DRBD.
func TestNothingThatRanBeforeIsWaitedForOnWhatWasMountedHere(t *testing.T) {
	m := aged()
	m.afterRestart = true
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Device: "/dev/drbd0", Epoch: 3, MinMetaVersion: 50, MetadataID: 7})
	m.started(t, 1)
	require.True(t, m.was("mount"))
}

func TestMasterThatDoesNotAnswerIsKilledAndStartedAgain(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.silent = true })
	m.standsBy(t, 2)
	require.True(t, m.was("kill"))

	m.set(func() { m.silent = false })
	m.started(t, 3)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
}

// A killed master may leave a torn line, to which the next one would append. The data directory must not be prepared
// while any process can still write to it.
func TestRestartInPlacePreparesWhenNobodyIsAliveAnyMore(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive = true })
	require.NoError(t, m.running(false))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseRestarting, s.Phase)
	})
	m.standsBy(t, 2)

	m.did("gone")
	m.set(func() { m.alive = false })
	m.started(t, 3)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Equal(1, s.Restarts)
	})
	require.Equal(t, []string{"prepare", "gone", "prepare"}, m.only("prepare", "gone"))
	require.Equal(t, []string{"mount"}, m.only("mount", "unmount"))
}

func TestOnlyRestartsInARowMakeANodeGiveUp(t *testing.T) {
	for served, want := range map[time.Duration]resources.MasterPhase{time.Minute: resources.MasterPhaseFailed, time.Hour: resources.MasterPhaseRestarting} {
		t.Run(served.String(), func(t *testing.T) {
			m := aged()
			serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

			for restart := uint64(1); restart <= metadata.MaxRestarts; restart++ {
				require.NoError(t, m.running(false))
				m.standsBy(t, 2*restart)
				m.started(t, 2*restart+1)
				m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
					a.Equal(resources.MasterPhaseServing, s.Phase)
				})
			}

			m.set(func() { m.ahead += served })
			m.looksAgain(t)
			m.looksAgain(t)
			require.NoError(t, m.running(false))
			m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(want, s.Phase) })
		})
	}
}

// The repair runs only after a failed start, because it reads every change.
func TestWhatAStartEndedAtIsMended(t *testing.T) {
	m := aged()
	m.silent, m.mended = true, "a session was missing"

	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.started(t, 1)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStarting, s.Phase)
	})
	require.False(t, m.was("repair"))

	require.NoError(t, m.running(false))
	m.standsBy(t, 2)
	m.set(func() { m.silent = false })
	m.started(t, 3)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Equal(t, []string{"prepare", "prepare", "repair", "metadata.mended"}, m.only("prepare", "repair", "metadata.mended"))

	// The exit of a master that has served is not a failed start.
	require.NoError(t, m.running(false))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(2, s.Restarts) })
	m.standsBy(t, 4)
	m.started(t, 5)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.Len(t, m.only("repair"), 1)
}

// An in-place restart also refuses metadata that is older than the version record.
func TestRestartInPlaceKeepsTheGuard(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", MinMetaVersion: 50})

	m.set(func() { m.stored.Version = 49 })
	require.NoError(t, m.running(false))
	m.standsBy(t, 2)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "ends at version 49")
	})
}

// An interrupted container creation would start from scratch and take just as long.
func TestAContainerThatIsBeingMadeIsWaitedFor(t *testing.T) {
	for name, stage := range map[string]func(t *testing.T, m *machine){
		"did not start": func(t *testing.T, m *machine) { m.askedFor(t, 1) },
		"did not exit": func(t *testing.T, m *machine) {
			m.started(t, 1)
			m.set(func() { m.alive = true })
			require.NoError(t, m.running(false))
			m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(1, s.Restarts) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := aged()

			start(t, m)
			m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
			stage(t, m)

			m.busy(t, true)

			killed := len(m.only("kill"))

			m.set(func() { m.ahead += 2 * time.Minute })
			m.looksAgain(t)
			require.Len(t, m.only("kill"), killed)

			m.busy(t, false)
			m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Contains(s.Error, name) })

			// The wait has a timeout, because another node may do better.
			m.busy(t, true)
			m.set(func() { m.ahead += time.Hour })
			m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
				a.Equal(resources.MasterPhaseFailed, s.Phase)
				a.Contains(s.Error, "containerd did not create")
			})
		})
	}
}

func TestAContainerThatIsNeverMadeGivesUp(t *testing.T) {
	m := aged()

	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.askedFor(t, 1)
	m.busy(t, true)
	m.set(func() { m.ahead += time.Hour })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "containerd did not create")
		a.Zero(s.Restarts)
	})
}

// The time spent creating the container does not count toward the startup timeout.
func TestMasterThatStartsLateHasItsWholeTime(t *testing.T) {
	m := aged()
	m.silent = true

	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.askedFor(t, 1)
	m.busy(t, true)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.started(t, 1)
	m.looksAgain(t)
	m.looksAgain(t)
	require.Empty(t, m.only("kill", "metadata.master-loading"))

	m.set(func() { m.silent = false })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
}

// If a process that hangs in the kernel never exits, this node reports that it cannot serve.
func TestRestartInPlaceIsNotWaitedForWithoutEnd(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.hurried = true, true })
	require.NoError(t, m.running(false))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "the previous mfsmaster did not exit")
	})
	require.Equal(t, []string{"prepare"}, m.only("prepare"))
}

// With an unresponsive disk the master cannot even exit, which blocks the failover to the other replica.
func TestANodeWhoseMasterHangsInTheKernelIsRelieved(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.silent, m.alive, m.unheard = true, true, true })
	require.Eventually(t, func() bool { return m.was("kill") }, 10*time.Second, time.Millisecond)
	m.looksAgain(t)
	require.Empty(t, m.only("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S"))

	m.set(func() { m.ahead += 6 * time.Second })
	require.Eventually(t, func() bool {
		return m.was("self-fence: mfsmaster (PID 100) still hangs in the kernel 5s after SIGKILL, in state S")
	}, 10*time.Second, time.Millisecond)
}

func TestMasterThatIsSlowIsLeftAlone(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.silent, m.slow = true, true })
	m.looks(t, 6)
	require.False(t, m.was("kill"))

	m.set(func() { m.silent = false })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.True(s.Answering) })
}

func TestMasterThatLoadsForLongIsLeftAlone(t *testing.T) {
	m := starting(t, true)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.looks(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.looks(t, 2)
	m.looksAgain(t)
	require.True(t, m.was("metadata.master-loading"))
	require.Empty(t, m.only("kill"))

	m.set(func() { m.silent = false })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Zero(s.Restarts)
	})
}

func TestMasterThatStartsAndDoesNothingIsStartedAgain(t *testing.T) {
	m := starting(t, false)

	m.set(func() { m.ahead += 2 * time.Minute })
	m.looks(t, 1)
	m.set(func() { m.ahead += 2 * time.Minute })
	m.standsBy(t, 2)
	require.True(t, m.was("kill"))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(1, s.Restarts)
		a.Contains(s.Error, "did not respond within 30s")
	})
}

// A restart would take just as long, and another node may do better.
func TestMasterThatIsAtWorkWithoutEndGivesUp(t *testing.T) {
	m := starting(t, true)

	m.set(func() { m.ahead += time.Hour })
	m.standsBy(t, 2)
	require.True(t, m.was("kill"))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "still busy 15m")
	})
}

// startingNode returns a node whose master is running but has not responded yet.
func starting(t *testing.T, slow bool) *machine {
	t.Helper()

	m := aged()
	m.silent, m.slow = true, slow

	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.started(t, 1)
	m.looksAgain(t)

	return m
}

func TestMasterIsStoppedWhenItsFileSystemFails(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.sick = errors.New("read-only") })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFailed, s.Phase)
		a.Contains(s.Error, "read-only")
	})
	require.True(t, m.was("kill"))
}

func TestTheClockIsHeldAgainstTheMetadataBeforeAStart(t *testing.T) {
	m := aged()
	start(t, m)
	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	m.askedFor(t, 1)

	const observed = "observed the last metadata change: 1000"

	require.Equal(t, []string{observed, "drop requests"}, m.only(observed, "drop requests"))
}

// The next dump can happen between two checks. Pruning earlier dumps frees the space for it.
func TestMasterHasRoomForTheNextDump(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.filled, m.dump, m.expendable, m.older = 1<<29, 1<<29, 1<<28, true })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.EqualValues(1<<28, s.ReplicaFree)
	})
	require.False(t, m.was("kill"))
}

// A week of changelogs may not fit, which must not require an operator.
func TestMasterMakesRoomBeforeAnybodyHasTo(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.filled, m.expendable, m.older = 1<<30-constants.LowReplicaFree+1, 1<<29, true })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Greater(s.ReplicaFree, uint64(1<<29))
	})
	require.False(t, m.was("kill"))
}

// The disk may hang during the prune, and mfsmaster with it.
func TestMasterIsLookedAfterWhileRoomIsMade(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	hangs := make(chan struct{})
	m.set(func() {
		m.hangs, m.filled, m.expendable, m.older = hangs, 1<<30-constants.LowReplicaFree+1, 1<<29, true
	})
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Less(s.ReplicaFree, uint64(constants.LowReplicaFree))
	})
	m.set(func() { m.silent = true })
	m.standsBy(t, 2)
	require.True(t, m.was("kill"))

	// The data directory is not prepared concurrently with the prune.
	m.looksAgain(t)
	require.Len(t, m.only("prepare"), 1)

	m.set(func() { m.silent = false })
	close(hangs)
	m.started(t, 3)
}

// Expendable files are removed automatically.
func TestMasterMakesRoomOnAFullFileSystem(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.filled, m.expendable = 1<<30, 1<<29 })
	m.standsBy(t, 2)
	m.started(t, 3)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.True(t, m.was("kill"))
}

// The other replica is equally full, and an operator can free space only while the file system is mounted.
func TestMasterWaitsForRoomOnAFullFileSystem(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.filled = 1<<30 - constants.MinReplicaFree + 1 })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseFull, s.Phase)
		a.True(s.Mounted)
		a.False(s.Answering)
		a.Contains(s.Error, "is full (7 MiB free after the next metadata dump)")
		a.Contains(s.Error, "remove /var/lib/antler/meta/replica/saved-*")
	})
	require.True(t, m.was("kill"))
	m.standsBy(t, 2)
	m.looksAgain(t)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) { a.Equal(resources.MasterPhaseFull, s.Phase) })

	m.set(func() { m.filled = 0 })
	m.started(t, 3)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
		a.Empty(s.Error)
		a.EqualValues(1<<30, s.ReplicaFree)
	})
}

func TestLeaseLostKillsAndUnmounts(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.True(t, m.was("kill"))
	rtestutils.AssertResource(m.ctx, t, m.state, resources.DeviceUseID, func(r *resources.DeviceUse, a *assert.Assertions) {
		a.False(r.TypedSpec().Mounted)
		a.False(r.TypedSpec().Alive)
	})
}

// With one chunkserver connected, writes would be acknowledged with a single copy.
func TestClientsAreLetInWhenThereIsRoomForCopies(t *testing.T) {
	m := aged()
	m.chunkservers = 1
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.looksAgain(t)
	require.Equal(t, []string{"prepare", "drop requests"}, m.only("prepare", "drop requests", "allow"))

	m.set(func() { m.chunkservers = 2 })
	require.Eventually(t, func() bool { return m.was("allow") }, 5*time.Second, time.Millisecond)
	m.looksAgain(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"), "the gate is opened once")

	// MooseFS itself handles a chunkserver that disconnects later.
	m.set(func() { m.chunkservers = 0 })
	m.looksAgain(t)
	require.Equal(t, []string{"drop requests", "allow"}, m.only("drop requests", "allow"))
}

// Until it has totaled the space, the master reports "no space" to every user but root.
func TestClientsWaitUntilAMasterThatDoesNotFlushHasCountedItsSpace(t *testing.T) {
	m := aged()
	m.lossy, m.chunkservers = true, 2
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.looksAgain(t)
	require.False(t, m.was("allow"))

	m.set(func() { m.space = 1 << 30 })
	require.Eventually(t, func() bool { return m.was("allow") }, 5*time.Second, time.Millisecond)
}

func TestADoorThatIsStuckIsTriedAgain(t *testing.T) {
	m := aged()
	m.jammed = errors.New("no nftables")
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return len(m.only("allow")) > 2 }, 5*time.Second, time.Millisecond)
	require.False(t, m.was("metadata.clients-admitted"))

	m.set(func() { m.jammed = nil })
	require.Eventually(t, func() bool { return m.was("metadata.clients-admitted") }, 5*time.Second, time.Millisecond)
}

func TestClientsDoNotWaitWithoutEndForChunkservers(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0", Chunkservers: 2})
	m.looksAgain(t)
	require.False(t, m.was("allow"))

	m.set(func() { m.ahead += timing.Default().ChunkserverWait })
	require.Eventually(t, func() bool { return m.was("allow") }, 5*time.Second, time.Millisecond)
}

// Clients are waiting for the next holder, and the kernel knows of the exit before containerd does.
func TestContainerdsWordForAnEndIsNotWaitedFor(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.set(func() { m.alive, m.unheard = true, true })
	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopKill})
	require.Eventually(t, func() bool { return m.was("kill") }, 5*time.Second, time.Millisecond)
	m.looksAgain(t)
	require.False(t, m.was("unmount"), "the process may still write")

	m.set(func() { m.alive = false })
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Len(t, m.only("kill"), 1)
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

func TestSwitchoverLeavesNoRequestHalfDone(t *testing.T) {
	m := aged()
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
}

// The switchover target has failed. A master that keeps serving must be reachable, whichever steps were already taken.
func TestASwitchoverThatIsCalledOffLetsClientsInAgain(t *testing.T) {
	m := aged()
	m.reachable = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.was("allow") }, 5*time.Second, time.Millisecond)

	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.was("drop all") }, 5*time.Second, time.Millisecond)

	m.want(t, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})
	require.Eventually(t, func() bool { return m.only("allow", "drop all")[len(m.only("allow", "drop all"))-1] == "allow" }, 5*time.Second, time.Millisecond)
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseServing, s.Phase)
	})
	require.False(t, m.was("kill"))
}

func TestANodeThatIsKilledSoonWaitsForNothingThatTheNextOneCanDoWithout(t *testing.T) {
	m := aged()
	m.hurry = make(chan struct{})
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	require.Eventually(t, func() bool { return m.was("save") }, 5*time.Second, time.Millisecond)

	close(m.hurry) // during the save
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
	})
	require.Equal(t, []string{"save", "drop all", "kill", "unmount"}, m.only("save", "drop all", "kill", "unmount"))
}

// If mfsmaster writes its changelog in the background, only a graceful stop writes all of it.
func TestSwitchoverWithoutFlushesStopsInOrder(t *testing.T) {
	m := aged()
	m.lossy = true
	serve(t, m, resources.MasterSpecSpec{Run: true, Epoch: 2, Device: "/dev/drbd0"})

	m.want(t, resources.MasterSpecSpec{Epoch: 2, Stop: resources.StopClean})
	rtestutils.AssertResource(m.ctx, t, m.state, metadata.Container, func(r *resources.ContainerSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Stopped)
	})
	require.False(t, m.was("unmount"), "mfsmaster is still saving its metadata")

	require.NoError(t, m.running(false))
	m.becomes(t, func(s *resources.MasterStatusSpec, a *assert.Assertions) {
		a.Equal(resources.MasterPhaseStopped, s.Phase)
		a.False(s.Mounted)
	})
	require.False(t, m.was("kill"))
}
