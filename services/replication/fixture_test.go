package replication

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/runtime"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/host/command"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

// fixture runs a ReplicaController on a fake DRBD.
type fixture struct {
	t                       *testing.T
	ctx                     context.Context
	state                   state.State
	rt                      *runtime.Runtime
	module                  *drbd.Module
	drbd                    *fakeDRBD
	device                  *fakeDevice
	fencer                  fakeFencer
	handler                 *fakeHandler
	saver                   *fakeSaver
	events                  *eventLog
	marker                  markerFile
	abortFlag, diskLostFlag flagFile
	verifiedFlag            flagFile
	// verifyDelay and deadline override the CompareAfter and PromoteDeadline timings.
	verifyDelay, deadline time.Duration
	// fenced receives the reason for a self-fence.
	fenced chan string
}

func newFixture(t *testing.T, existing ...string) *fixture {
	t.Helper()

	return newFixtureOf(t, resources.DRBD84, existing...)
}

// moduleOf returns a Module of the given version.
func moduleOf(t *testing.T, version resources.DRBDVersion) *drbd.Module {
	t.Helper()

	path := filepath.Join(t.TempDir(), "drbd")
	require.NoError(t, os.WriteFile(path, []byte("version: "+version+".0\n"), 0o600))

	module := drbd.NewModule(path)
	require.Equal(t, version, module.Version())

	return module
}

func newFixtureOf(t *testing.T, version resources.DRBDVersion, existing ...string) *fixture {
	t.Helper()

	return newFixtureWith(t, func(*fixture) {}, version, existing...)
}

// newFixtureWith calls setup before it starts the controller, for example to create the state of a previous antlerd.
func newFixtureWith(t *testing.T, setup func(*fixture), version resources.DRBDVersion, existing ...string) *fixture {
	t.Helper()

	dir := t.TempDir()
	f := &fixture{
		module: moduleOf(t, version),
		t:      t, state: state.WrapCore(namespaced.NewState(inmem.Build)),
		drbd: newFakeDRBD(t, existing...), device: &fakeDevice{size: 1 << 30}, fencer: fakeFencer{make(chan error, 1)}, handler: &fakeHandler{}, saver: &fakeSaver{},
		events: &eventLog{}, marker: markerFile{filepath.Join(dir, "replica.json")}, abortFlag: flagFile{filepath.Join(dir, "run", "broken-off")}, diskLostFlag: flagFile{filepath.Join(dir, "run", "disk-lost")},
		verifiedFlag: flagFile{filepath.Join(dir, "run", "replica-sound")}, verifyDelay: time.Hour, deadline: 2 * time.Second, fenced: make(chan string, 1),
	}
	setup(f)

	timing := timing.Default()
	timing.ReplicaPingInterval, timing.ReplicaPingTimeout = 5*time.Millisecond, 5*time.Millisecond
	timing.PromoteDeadline, timing.VerifyDelay = f.deadline, f.verifyDelay

	config := filepath.Join(dir, "drbd", "meta.res")

	// An existing resource was configured by a previous antlerd.
	if len(existing) > 0 {
		driver := drbd.Driver{Node: "n1", Module: moduleOf(t, version)}
		content, err := driver.RenderConfig(specWith(func(*resources.ReplicaSpecSpec) {}), timing)
		require.NoError(t, err)
		require.NoError(t, drbd.WriteConfig(config, content))
		// The marker and the signature identify the replica while the resource is down.
		require.NoError(t, f.marker.write(marker{ConsentID: "consent", Device: "/dev/vdb", Created: true}))
		f.drbd.wipefs = drbdSignature
	}

	rt, err := runtime.NewRuntime(f.state, zaptest.NewLogger(t))
	require.NoError(t, err)

	f.rt = rt

	require.NoError(t, rt.RegisterController(&ReplicaController{
		Node: "n1", Runner: f.drbd, Device: f.device, Fencer: f.fencer, Saver: f.saver, Events: f.events, Timing: timing,
		Config: config, Marker: f.marker.path, AbortFlag: f.abortFlag.path, DiskLostFlag: f.diskLostFlag.path, VerifiedFlag: f.verifiedFlag.path, Handler: f.handler, HelperRunning: f.drbd.helperRunning,
		Module: f.module,
		SelfFence: func(reason string) error {
			select {
			case f.fenced <- reason:
			default:
			}

			return nil
		},
	}))

	var cancel context.CancelFunc

	f.ctx, cancel = context.WithTimeout(t.Context(), 30*time.Second)
	done := make(chan error, 1)

	go func() { done <- rt.Run(f.ctx) }()

	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})

	return f
}

func specWith(change func(*resources.ReplicaSpecSpec)) resources.ReplicaSpecSpec {
	spec := resources.ReplicaSpecSpec{
		Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.0.0.1", PeerAddress: "10.0.0.2",
		ConsentID: "consent", Role: resources.RoleSecondary,
	}
	change(&spec)

	return spec
}

func (f *fixture) setSpec(change func(*resources.ReplicaSpecSpec)) {
	f.t.Helper()

	_, err := safe.StateUpdateWithConflicts(f.ctx, f.state, resources.NewReplicaSpec().Metadata(), func(r *resources.ReplicaSpec) error {
		*r.TypedSpec() = specWith(change)

		return nil
	})
	if state.IsNotFoundError(err) {
		r := resources.NewReplicaSpec()
		*r.TypedSpec() = specWith(change)
		err = f.state.Create(f.ctx, r)
	}

	require.NoError(f.t, err)
}

// runSpecController starts a SpecController with the given authority status and device use.
func (f *fixture) runSpecController(record resources.AuthorityStatusSpec, use resources.DeviceUseSpec) {
	f.t.Helper()

	status, uses := resources.NewAuthorityStatus(), resources.NewDeviceUse()
	*status.TypedSpec(), *uses.TypedSpec() = record, use

	for _, r := range []resource.Resource{status, uses, resources.NewNodeConfig(&config.Config{
		Cluster: config.Cluster{Nodes: []config.Member{
			{Name: "n1", Address: netip.MustParseAddr("10.0.0.1"), Roles: []config.Role{config.RoleMetadata}},
			{Name: "n2", Address: netip.MustParseAddr("10.0.0.2"), Roles: []config.Role{config.RoleMetadata}},
		}},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
	})} {
		require.NoError(f.t, f.state.Create(f.ctx, r))
	}

	require.NoError(f.t, f.rt.RegisterController(&SpecController{}))
}

// update modifies an input of the SpecController.
func update[R resource.Resource](f *fixture, which R, how func(R)) {
	f.t.Helper()

	_, err := safe.StateUpdateWithConflicts(f.ctx, f.state, which.Metadata(), func(r R) error {
		how(r)

		return nil
	})
	require.NoError(f.t, err)
}

func (f *fixture) await(check func(resources.ReplicaStatusSpec, *assert.Assertions)) {
	f.t.Helper()

	rtestutils.AssertResource(f.ctx, f.t, f.state, resources.ReplicaStatusID, func(r *resources.ReplicaStatus, a *assert.Assertions) {
		check(*r.TypedSpec(), a)
	})
}

// healthyPair returns the events2 listing of a healthy pair in which this node has the given role.
func healthyPair(role resources.ReplicaRole) []string {
	return []string{
		"exists resource name:meta role:" + string(role) + " suspended:no",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate",
	}
}

func suspendedPrimary() []string {
	return []string{
		"exists resource name:meta role:Primary suspended:fencing",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown",
	}
}

// newSuspendedFixture returns a fixture for a primary whose I/O is suspended for fencing.
func newSuspendedFixture(t *testing.T, change func(*fixture)) *fixture {
	t.Helper()

	return newFixtureWith(t, func(f *fixture) {
		f.drbd.suspended = suspendedPrimary()
		change(f)
	}, resources.DRBD84, suspendedPrimary()...)
}

// timeoutRunner simulates a command that hangs: it ends the caller's wait, and returns only when the test ends.
type timeoutRunner struct {
	command.Runner

	expire  context.CancelFunc
	testEnd <-chan struct{}
}

func (r timeoutRunner) Run(context.Context, ...string) (string, error) {
	r.expire()
	<-r.testEnd

	return "", nil
}

// deferResume puts the module in the state in which the handler's exit code has to resume I/O.
func deferResume(t *testing.T, module *drbd.Module) {
	t.Helper()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	driver := drbd.Driver{Runner: timeoutRunner{expire: cancel, testEnd: t.Context().Done()}, Module: module}

	deferred, err := driver.FencePeerAndResume(ctx, func(context.Context) error { return nil })
	require.NoError(t, err)
	require.True(t, deferred)
}
