package replication

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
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
	"antler/services/timing"
)

// bench is a controller at work on a fake DRBD.
type bench struct {
	t          *testing.T
	ctx        context.Context
	state      state.State
	rt         *runtime.Runtime
	module     *Module
	drbd       *fakeDRBD
	device     *fakeDevice
	fencer     fencer
	handler    *fakeHandler
	saver      *saver
	events     *eventLog
	marker     markerFile
	mark, loss mark
	sound      mark
	// compareAfter is the table's, if there is one, and deadline its PromoteDeadline.
	compareAfter, deadline time.Duration
	// fenced is why the node was reset.
	fenced chan string
}

func newBench(t *testing.T, existing ...string) *bench {
	t.Helper()

	return newBenchOf(t, resources.DRBD84, existing...)
}

// moduleOf is a module of the version.
func moduleOf(version resources.DRBDVersion) *Module {
	m := NewModule("")
	m.version.Store(&version)

	return m
}

func newBenchOf(t *testing.T, version resources.DRBDVersion, existing ...string) *bench {
	t.Helper()

	return newBenchAfter(t, func(*bench) {}, version, existing...)
}

// newBenchAfter is for what an antlerd before this one has left.
func newBenchAfter(t *testing.T, before func(*bench), version resources.DRBDVersion, existing ...string) *bench {
	t.Helper()

	dir := t.TempDir()
	b := &bench{
		module: moduleOf(version),
		t:      t, state: state.WrapCore(namespaced.NewState(inmem.Build)),
		drbd: newFakeDRBD(t, existing...), device: &fakeDevice{size: 1 << 30}, fencer: fencer{make(chan error, 1)}, handler: &fakeHandler{}, saver: &saver{},
		events: &eventLog{}, marker: markerFile{filepath.Join(dir, "replica.json")}, mark: mark{filepath.Join(dir, "run", "broken-off")}, loss: mark{filepath.Join(dir, "run", "disk-lost")},
		sound: mark{filepath.Join(dir, "run", "replica-sound")}, compareAfter: time.Hour, deadline: 2 * time.Second, fenced: make(chan string, 1),
	}
	before(b)

	timing := timing.Default()
	timing.ReplicaPingInterval, timing.ReplicaPingTimeout = 5*time.Millisecond, 5*time.Millisecond
	timing.PromoteDeadline, timing.CompareAfter = b.deadline, b.compareAfter

	config := filepath.Join(dir, "drbd", "meta.res")

	// What runs was configured by an antlerd before this one.
	if len(existing) > 0 {
		drbd := DRBD{Node: "n1", Module: moduleOf(version)}
		content, err := drbd.renderConfig(wanted(func(*resources.ReplicaSpecSpec) {}), timing)
		require.NoError(t, err)
		require.NoError(t, writeConfig(config, content))
		// While the kernel has nothing to tell of it, it is recognised as ours.
		require.NoError(t, b.marker.write(marker{ConsentID: "consent", Device: "/dev/vdb", Created: true}))
		b.drbd.wipefs = drbdSignature
	}

	rt, err := runtime.NewRuntime(b.state, zaptest.NewLogger(t))
	require.NoError(t, err)

	b.rt = rt

	require.NoError(t, rt.RegisterController(&ReplicaController{
		Node: "n1", Runner: b.drbd, Device: b.device, Fencer: b.fencer, Saver: b.saver, Events: b.events, Timing: timing,
		Config: config, Marker: b.marker.path, BreakMark: b.mark.path, LossMark: b.loss.path, SoundMark: b.sound.path, Handler: b.handler, Helpers: b.drbd.helpers,
		Module: b.module,
		Fence: func(why string) error {
			select {
			case b.fenced <- why:
			default:
			}

			return nil
		},
	}))

	var cancel context.CancelFunc

	b.ctx, cancel = context.WithTimeout(t.Context(), 30*time.Second)
	done := make(chan error, 1)

	go func() { done <- rt.Run(b.ctx) }()

	t.Cleanup(func() {
		cancel()
		require.NoError(t, <-done)
	})

	return b
}

func wanted(change func(*resources.ReplicaSpecSpec)) resources.ReplicaSpecSpec {
	spec := resources.ReplicaSpecSpec{
		Device: "/dev/vdb", Peer: "n2", SelfAddress: "10.0.0.1", PeerAddress: "10.0.0.2",
		ConsentID: "consent", Role: resources.RoleSecondary,
	}
	change(&spec)

	return spec
}

func (b *bench) want(change func(*resources.ReplicaSpecSpec)) {
	b.t.Helper()

	_, err := safe.StateUpdateWithConflicts(b.ctx, b.state, resources.NewReplicaSpec().Metadata(), func(r *resources.ReplicaSpec) error {
		*r.TypedSpec() = wanted(change)

		return nil
	})
	if state.IsNotFoundError(err) {
		r := resources.NewReplicaSpec()
		*r.TypedSpec() = wanted(change)
		err = b.state.Create(b.ctx, r)
	}

	require.NoError(b.t, err)
}

// decide has a SpecController say what is wanted, by the record and the use.
func (b *bench) decide(record resources.AuthorityStatusSpec, use resources.DeviceUseSpec) {
	b.t.Helper()

	status, uses := resources.NewAuthorityStatus(), resources.NewDeviceUse()
	*status.TypedSpec(), *uses.TypedSpec() = record, use

	for _, r := range []resource.Resource{status, uses, resources.NewNodeConfig(&config.Config{
		Cluster: config.Cluster{Nodes: []config.Member{
			{Name: "n1", Address: netip.MustParseAddr("10.0.0.1"), Roles: []config.Role{config.RoleMetadata}},
			{Name: "n2", Address: netip.MustParseAddr("10.0.0.2"), Roles: []config.Role{config.RoleMetadata}},
		}},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
	})} {
		require.NoError(b.t, b.state.Create(b.ctx, r))
	}

	require.NoError(b.t, b.rt.RegisterController(&SpecController{}))
}

// update what SpecController decides by.
func update[R resource.Resource](b *bench, which R, how func(R)) {
	b.t.Helper()

	_, err := safe.StateUpdateWithConflicts(b.ctx, b.state, which.Metadata(), func(r R) error {
		how(r)

		return nil
	})
	require.NoError(b.t, err)
}

func (b *bench) await(check func(resources.ReplicaStatusSpec, *assert.Assertions)) {
	b.t.Helper()

	rtestutils.AssertResource(b.ctx, b.t, b.state, resources.ReplicaStatusID, func(r *resources.ReplicaStatus, a *assert.Assertions) {
		check(*r.TypedSpec(), a)
	})
}

// running is what events2 lists of a healthy pair, of which this one is role.
func running(role resources.ReplicaRole) []string {
	return []string{
		"exists resource name:meta role:" + string(role) + " suspended:no",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Secondary",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:UpToDate",
	}
}

func TestFirstBoot(t *testing.T) {
	b := newBench(t)

	b.want(func(s *resources.ReplicaSpecSpec) { s.ConsentID, s.Role = "", "" })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseBlank, s.Phase)
	})
	assert.Empty(t, b.drbd.commands(), "nothing is written without consent")

	b.want(func(s *resources.ReplicaSpecSpec) {})
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseUp, s.Phase)
		a.Equal("Inconsistent", s.Disk)
	})
	assert.True(t, b.device.zeroed)

	mark, err := b.marker.read()
	require.NoError(t, err)
	assert.Equal(t, marker{ConsentID: "consent", Device: "/dev/vdb", Created: true}, mark)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.First = resources.RolePrimary, 1, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.ReadyFor(1))
		a.Empty(s.Error)
	})
	assert.Equal(t, []string{"create-md --force meta", "adjust meta", "new-current-uuid 0 --clear-bitmap", "disconnect meta", "connect meta", "primary 0"}, b.drbd.commands())
	assert.Contains(t, b.events.all(), "replication.created")
	assert.Contains(t, b.events.all(), "replication.promoted")
}

func TestAReplicaThatWasCreatedJustBeforeAPowerCutIsNotedAsCreated(t *testing.T) {
	b := newBench(t)
	b.drbd.wipefs = drbdSignature
	require.NoError(t, b.marker.write(marker{ConsentID: "consent", Device: "/dev/vdb"}))

	b.want(func(*resources.ReplicaSpecSpec) {})
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(resources.ReplicaPhaseUp, s.Phase) })

	mark, err := b.marker.read()
	require.NoError(t, err)
	assert.True(t, mark.Created)
	assert.False(t, b.device.zeroed)
}

func TestAPeerThatIsNotWrittenToIsOutdatedFirst(t *testing.T) {
	peer := running(resources.RolePrimary)
	peer[3] = strings.Replace(peer[3], "peer-disk:UpToDate", "peer-disk:Inconsistent", 1)
	b := newBench(t, peer...)

	serve := func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true }

	b.want(func(s *resources.ReplicaSpecSpec) {
		serve(s)
		s.PeerTrusted = true
	})
	// The second is taken once the first was.
	b.fencer.answers <- errors.New("no leader")
	b.fencer.answers <- nil
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.False(s.ReadyFor(3), "the quorum may still grant to the peer")
	})

	b.want(serve)
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(3)) })
}

func TestAPrimaryIsReadyOnceItsCommandEnds(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)
	b.drbd.linger = make(chan struct{})

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RoleSecondary, 2, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(2), s.Epoch, "granted, and the lease is on its way")
	})

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.False(s.ReadyFor(2), "the device may still be read-only")
	})

	close(b.drbd.linger)
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
}

func TestAReplacementIsNotZeroed(t *testing.T) {
	b := newBench(t)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(resources.ReplicaPhaseUp, s.Phase) })
	assert.False(t, b.device.zeroed)
	assert.Equal(t, []string{"create-md --force meta", "adjust meta"}, b.drbd.commands())
}

func TestARefusedDeviceIsLeftAlone(t *testing.T) {
	b := newBench(t)
	b.drbd.mu.Lock()
	b.drbd.wipefs = ext4Signature
	b.drbd.mu.Unlock()

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.First = resources.RolePrimary, 1, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseRefused, s.Phase)
		a.Contains(s.Error, "wipefs -a /dev/vdb")
	})
	assert.Empty(t, b.drbd.commands())
}

func TestARunningPrimaryIsAdopted(t *testing.T) {
	b := newBench(t, running(resources.RolePrimary)...)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Formatted = "", true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.Zero(s.Epoch, "whose epoch it is, is not known yet")
	})

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 4, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(4)) })

	assert.Empty(t, b.drbd.commands(), "it is left alone")
}

func TestAnotherConfigurationReachesARunningPrimary(t *testing.T) {
	b := newBench(t, running(resources.RolePrimary)...)

	b.want(func(s *resources.ReplicaSpecSpec) {
		s.Role, s.Epoch, s.Formatted, s.PeerAddress = resources.RolePrimary, 4, true, "10.0.0.9"
	})
	require.Eventually(t, func() bool { return len(b.drbd.commands()) > 0 }, 10*time.Second, time.Millisecond)
	assert.Equal(t, []string{"adjust meta"}, b.drbd.commands())
}

func TestPromotePartsFromAPeerThatHangs(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)
	b.drbd.refuse["primary 0"] = []error{refusal("(-1) Multiple primaries not allowed by config"), refusal("(-1) Multiple primaries not allowed by config")}

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
	assert.Contains(t, b.drbd.commands(), "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force")
}

func TestPromoteWaitsForAPeerThatUnmounts(t *testing.T) {
	drbd := newFakeDRBD(t)
	a := actions{drbd: DRBD{Runner: drbd, Node: "n1", Module: moduleOf(resources.DRBD84)}, timing: timing.Default()}
	looks := 0

	err := a.promote(t.Context(), wanted(func(s *resources.ReplicaSpecSpec) { s.PeerYields = true }), func() kernel {
		assert.Empty(t, drbd.commands(), "the peer is still primary")

		looks++
		if looks > 5 {
			return kernel{connection: connected, peerRole: resources.RoleSecondary}
		}

		return kernel{connection: connected, peerRole: resources.RolePrimary}
	})
	require.NoError(t, err)
	assert.Equal(t, []string{"primary 0"}, drbd.commands())
	assert.Greater(t, looks, 5)
}

func TestPromoteIsGivenUpAtItsDeadline(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)

	for range 1000 {
		b.drbd.refuse["primary 0"] = append(b.drbd.refuse["primary 0"], refusal("(-2) Need access to UpToDate data"))
	}

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(2), s.FailedEpoch)
		a.Contains(s.Error, "not up to date")
	})
}

func TestALostLeaseEndsPromoting(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)
	b.drbd.hang = true

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	require.Eventually(t, func() bool { return len(b.drbd.commands()) > 0 }, 10*time.Second, time.Millisecond)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RoleSecondary, 3, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(3), s.Epoch)
		a.Zero(s.FailedEpoch)
		a.Empty(s.Error)
	})
}

func TestDemoteWaitsUntilNobodyHasItOpen(t *testing.T) {
	b := newBench(t, running(resources.RolePrimary)...)
	b.drbd.refuse["secondary 0"] = []error{refusal("(-12) Device is held open by someone"), refusal("(-12) Device is held open by someone")}

	b.want(func(s *resources.ReplicaSpecSpec) { s.Epoch, s.Formatted = 3, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RoleSecondary, s.Role)
		a.Equal(uint64(3), s.Epoch)
	})
}

func frozenPrimary() []string {
	return []string{
		"exists resource name:meta role:Primary suspended:fencing",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 disk:UpToDate",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown",
	}
}

// frozenBench is of such a node.
func frozenBench(t *testing.T, change func(*bench)) *bench {
	t.Helper()

	return newBenchAfter(t, func(b *bench) {
		b.drbd.frozen = frozenPrimary()
		change(b)
	}, resources.DRBD84, frozenPrimary()...)
}

func TestFrozenIOGoesOnWithTheQuorumsWord(t *testing.T) {
	b := frozenBench(t, func(*bench) {})

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal("fencing", s.Suspended) })
	assert.NotContains(t, b.drbd.commands(), "resume-io 0")

	// From now on it agrees to all.
	close(b.fencer.answers)

	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.Empty(s.Suspended)
	})

	commands := b.drbd.commands()
	assert.Contains(t, commands, "resume-io 0")
	assert.Less(t, slices.Index(commands, "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force"), slices.Index(commands, "resume-io 0"), "the peer could be back, and lack what goes on")
	assert.NotContains(t, commands, "detach 0 --force")
}

// Both would begin a generation of the data, which is a split brain.
func TestAFreezeThatIsLeftToTheKernelIsNotEndedTwice(t *testing.T) {
	b := frozenBench(t, func(b *bench) {
		b.drbd.helper.Store(true)
		b.module.answered = true
		close(b.fencer.answers)
	})

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	require.Eventually(t, func() bool { return b.drbd.looked.Load() > 1 }, 10*time.Second, time.Millisecond)
	assert.Empty(t, b.drbd.commands())

	// Its handler has ended without a yes.
	b.drbd.helper.Store(false)
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Empty(s.Suspended) })
	assert.Contains(t, b.drbd.commands(), "resume-io 0")
}

// The next one is another question.
func TestWhatWasLeftToAYesEndsWithTheFreeze(t *testing.T) {
	b := frozenBench(t, func(b *bench) { b.module.answered = true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal("fencing", s.Suspended) })

	b.drbd.tell("change resource name:meta suspended:no")
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Empty(s.Suspended) })

	require.NoError(t, b.module.frozen.Acquire(b.ctx, 1))
	assert.False(t, b.module.answered)
	b.module.frozen.Release(1)
}

func TestAFailedDiskIsTold(t *testing.T) {
	b := newBench(t, running(resources.RolePrimary)...)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(3)) })

	b.drbd.tell("change device name:meta volume:0 minor:0 disk:Failed", "change device name:meta volume:0 minor:0 disk:Diskless")
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(1, s.IOErrors)
		a.Contains(s.Error, "replace it")
		a.False(s.ReadyFor(3))
	})
	assert.Empty(t, b.drbd.commands(), "a failed disk is not attached again")
}

func TestSplitBrainIsLeftToAPerson(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)

	b.want(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	b.drbd.tell("call helper name:meta peer-node-id:0 conn-name:peer helper:split-brain",
		"destroy connection name:meta peer-node-id:0 conn-name:peer")
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal("StandAlone", s.Connection)
		a.Contains(s.Error, "split brain")
	})
	assert.NotContains(t, b.drbd.commands(), "connect meta")
}

func TestASplitBrainEndsByAPersonsWord(t *testing.T) {
	b := newBench(t, running(resources.RoleSecondary)...)
	b.saver.fails = 1

	b.want(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	b.drbd.tell("call helper name:meta peer-node-id:0 conn-name:peer helper:split-brain",
		"destroy connection name:meta peer-node-id:0 conn-name:peer")
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.SplitBrain)
		a.Contains(s.Error, "antlerctl replication resolve")
	})
	require.Zero(t, b.saver.asked)

	// Nothing is discarded that could not be saved.
	b.want(func(s *resources.ReplicaSpecSpec) { s.Formatted, s.Discard = true, true })
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Contains(s.Error, "nothing was discarded")
	})
	assert.NotContains(t, b.drbd.commands(), "connect --discard-my-data meta")

	require.Eventually(t, func() bool { return slices.Contains(b.drbd.commands(), "connect --discard-my-data meta") }, 10*time.Second, 10*time.Millisecond)
	b.drbd.tell("create connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Primary")
	b.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.SplitBrain)
		a.Empty(s.Error)
	})
	assert.NotContains(t, b.drbd.commands(), "connect meta", "never without giving up its own")
}
