package metadata_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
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
	// noCopy means that no restore is staged on this node.
	noCopy bool
	// crashed means that the process has exited, and the container status does not show it yet.
	crashed bool
	// committing means that the master waits for the quorum.
	committing bool
	// alive means that an mfsmaster process exists.
	alive bool
	// countPath is the controller's ChunkserverCountPath.
	countPath string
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
	// doubt is the result of Promote. noFollowers turns followers off.
	doubt       error
	noFollowers bool
	// peer is the other replica's report. peerOutdated means that the quorum would not let it take over.
	peer         resources.NodeReportSpec
	peerOutdated bool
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

func (m *fakeNode) Repair() error {
	m.record("repair")

	return nil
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

	return metadata.Info{Version: "4.57.5", MetaVersion: m.version, MetadataID: 7}, nil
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
	if m.crashed {
		a.State = ""
	}

	if m.slow {
		a.Timeslices, a.Waited = m.samples, time.Duration(m.samples)*time.Hour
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

	if m.countPath == "" {
		m.countPath = filepath.Join(t.TempDir(), "chunkservers")
	}

	r, err := runtime.NewRuntime(m.state, zaptest.NewLogger(t))
	require.NoError(t, err)
	cfg := &config.Config{}
	if m.lossy {
		cfg.Cluster.Storage.Durability = config.DurabilityLoseSecondsOnPowerCut
	}

	cfg.Cluster.Floating = []netip.Prefix{netip.MustParsePrefix("192.0.2.10/24")}
	cfg.Cluster.Metadata.DisableFollowers = m.noFollowers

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
		Committing: func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()

			return m.committing
		},
		Follower: m, Peer: m.peerReport, HandoverTime: 2 * time.Second,
		Gate: m, ChunkserverCountPath: m.countPath, FastShutdown: m.fastShutdown, FastShutdownSaveTimeout: time.Millisecond,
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
	require.NoError(t, m.report(func(s *resources.ContainerStatusSpec, requested uint64) {
		s.Running, s.Standby, s.StandbyGeneration = false, true, requested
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
