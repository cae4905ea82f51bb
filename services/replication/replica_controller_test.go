package replication

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

func TestFirstBoot(t *testing.T) {
	f := newFixture(t)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.ConsentID, s.Role = "", "" })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseBlank, s.Phase)
	})
	assert.Empty(t, f.drbd.commands(), "nothing is written without consent")

	f.setSpec(func(s *resources.ReplicaSpecSpec) {})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseUp, s.Phase)
		a.Equal("Inconsistent", s.Disk)
	})
	assert.True(t, f.device.zeroed)

	record, err := f.marker.read()
	require.NoError(t, err)
	assert.Equal(t, marker{ConsentID: "consent", Device: "/dev/vdb", Created: true}, record)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.First = resources.RolePrimary, 1, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.ReadyFor(1))
		a.Empty(s.Error)
	})
	assert.Equal(t, []string{"create-md --force meta", "adjust meta", "new-current-uuid 0 --clear-bitmap", "disconnect meta", "connect meta", "primary 0"}, f.drbd.commands())
	assert.Contains(t, f.events.all(), "replication.created")
	assert.Contains(t, f.events.all(), "replication.promoted")
}

func TestUpCompletesMarkerAfterPowerCut(t *testing.T) {
	f := newFixture(t)
	f.drbd.wipefs = drbdSignature
	require.NoError(t, f.marker.write(marker{ConsentID: "consent", Device: "/dev/vdb"}))

	f.setSpec(func(*resources.ReplicaSpecSpec) {})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(resources.ReplicaPhaseUp, s.Phase) })

	record, err := f.marker.read()
	require.NoError(t, err)
	assert.True(t, record.Created)
	assert.False(t, f.device.zeroed)
}

func TestUnmirroredPeerIsOutdatedBeforeReady(t *testing.T) {
	peer := healthyPair(resources.RolePrimary)
	peer[3] = strings.Replace(peer[3], "peer-disk:UpToDate", "peer-disk:Inconsistent", 1)
	f := newFixture(t, peer...)

	serve := func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true }

	f.setSpec(func(s *resources.ReplicaSpecSpec) {
		serve(s)
		s.PeerTrusted = true
	})
	// The second send completes only after the first answer has been received.
	f.fencer.answers <- errors.New("no leader")
	f.fencer.answers <- nil
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.False(s.ReadyFor(3), "the quorum may still grant the next epoch to the peer")
	})

	f.setSpec(serve)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(3)) })
}

func TestPrimaryIsReadyAfterCommandReturns(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)
	f.drbd.linger = make(chan struct{})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RoleSecondary, 2, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(2), s.Epoch, "the epoch is granted, and the lease is pending")
	})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.False(s.ReadyFor(2), "the device may still be read-only")
	})

	close(f.drbd.linger)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
}

func TestReplacementIsNotZeroed(t *testing.T) {
	f := newFixture(t)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(resources.ReplicaPhaseUp, s.Phase) })
	assert.False(t, f.device.zeroed)
	assert.Equal(t, []string{"create-md --force meta", "adjust meta"}, f.drbd.commands())
}

func TestRefusedDeviceIsNotWritten(t *testing.T) {
	f := newFixture(t)
	f.drbd.mu.Lock()
	f.drbd.wipefs = ext4Signature
	f.drbd.mu.Unlock()

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.First = resources.RolePrimary, 1, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseRefused, s.Phase)
		a.Contains(s.Error, "run `antlerctl disk wipe -n NODE /dev/vdb`")
	})
	assert.Empty(t, f.drbd.commands())
}

func TestRunningPrimaryIsAdopted(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RolePrimary)...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Formatted = "", true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.Zero(s.Epoch, "the epoch is not known yet")
	})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 4, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(4)) })

	assert.Empty(t, f.drbd.commands(), "an adopted primary needs no commands")
}

func TestConfigChangeAdjustsRunningPrimary(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RolePrimary)...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) {
		s.Role, s.Epoch, s.Formatted, s.PeerAddress = resources.RolePrimary, 4, true, "10.0.0.9"
	})
	require.Eventually(t, func() bool { return len(f.drbd.commands()) > 0 }, 10*time.Second, time.Millisecond)
	assert.Equal(t, []string{"adjust meta"}, f.drbd.commands())
}

func TestPromoteDisconnectsHungPeer(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)
	f.drbd.refuse["primary 0"] = []error{refusal("(-1) Multiple primaries not allowed by config"), refusal("(-1) Multiple primaries not allowed by config")}

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
	assert.Contains(t, f.drbd.commands(), "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force")
}

func TestPromoteWaitsForPeerDemotion(t *testing.T) {
	fake := newFakeDRBD(t)
	e := executor{drbd: drbd.Driver{Runner: fake, Node: "n1", Module: moduleOf(t, resources.DRBD84)}, timing: timing.Default()}
	calls := 0

	err := e.promote(t.Context(), specWith(func(s *resources.ReplicaSpecSpec) { s.PeerYields = true }), func() drbd.State {
		assert.Empty(t, fake.commands(), "the peer is still primary")

		calls++
		if calls > 5 {
			return drbd.State{Connection: drbd.Connected, PeerRole: resources.RoleSecondary}
		}

		return drbd.State{Connection: drbd.Connected, PeerRole: resources.RolePrimary}
	})
	require.NoError(t, err)
	assert.Equal(t, []string{"primary 0"}, fake.commands())
	assert.Greater(t, calls, 5)
}

func TestPromoteFailsAtDeadline(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)

	for range 1000 {
		f.drbd.refuse["primary 0"] = append(f.drbd.refuse["primary 0"], refusal("(-2) Need access to UpToDate data"))
	}

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(2), s.FailedEpoch)
		a.Contains(s.Error, "not up to date")
	})
}

func TestLostLeaseCancelsPromotion(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)
	f.drbd.hang = true

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 2, true })
	require.Eventually(t, func() bool { return len(f.drbd.commands()) > 0 }, 10*time.Second, time.Millisecond)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RoleSecondary, 3, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(3), s.Epoch)
		a.Zero(s.FailedEpoch)
		a.Empty(s.Error)
	})
}

func TestDemoteRetriesWhileDeviceIsOpen(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RolePrimary)...)
	f.drbd.refuse["secondary 0"] = []error{refusal("(-12) Device is held open by someone"), refusal("(-12) Device is held open by someone")}

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Epoch, s.Formatted = 3, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RoleSecondary, s.Role)
		a.Equal(uint64(3), s.Epoch)
	})
}

func TestSuspendedIOResumesAfterOutdate(t *testing.T) {
	f := newSuspendedFixture(t, func(*fixture) {})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal("fencing", s.Suspended) })
	assert.NotContains(t, f.drbd.commands(), "resume-io 0")

	// From now on every Outdate succeeds.
	close(f.fencer.answers)

	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.Empty(s.Suspended)
	})

	commands := f.drbd.commands()
	assert.Contains(t, commands, "resume-io 0")
	assert.Less(t, slices.Index(commands, "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force"), slices.Index(commands, "resume-io 0"), "the peer must be disconnected first, or it could reconnect and miss the resumed writes")
	assert.NotContains(t, commands, "detach 0 --force")
}

// antlerd and the kernel would each start a data generation, which causes a split brain.
func TestDeferredResumeIsNotRepeated(t *testing.T) {
	f := newSuspendedFixture(t, func(f *fixture) {
		f.drbd.helper.Store(true)
		deferResume(t, f.module)
		close(f.fencer.answers)
	})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	require.Eventually(t, func() bool { return f.drbd.helperChecks.Load() > 1 }, 10*time.Second, time.Millisecond)
	assert.Empty(t, f.drbd.commands())

	// The handler has exited without success.
	f.drbd.helper.Store(false)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Empty(s.Suspended) })
	assert.Contains(t, f.drbd.commands(), "resume-io 0")
}

// A deferred resume must not carry over to the next suspension.
func TestResumeEventClearsDeferredResume(t *testing.T) {
	f := newSuspendedFixture(t, func(f *fixture) { deferResume(t, f.module) })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal("fencing", s.Suspended) })

	f.drbd.emit("change resource name:meta suspended:no")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Empty(s.Suspended) })

	resumed := suspendedPrimary()
	resumed[0] = strings.Replace(resumed[0], "fencing", "no", 1)
	runner := newFakeDRBD(t)
	runner.suspended = resumed

	deferred, err := drbd.Driver{Runner: runner, Module: f.module}.FencePeerAndResume(f.ctx, func(context.Context) error { return nil })
	require.NoError(t, err)
	assert.False(t, deferred)
}

func TestDiskFailureIsReported(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RolePrimary)...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, 3, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(3)) })

	f.drbd.emit("change device name:meta volume:0 minor:0 disk:Failed", "change device name:meta volume:0 minor:0 disk:Diskless")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(1, s.IOErrors)
		a.Contains(s.Error, "replace it")
		a.False(s.ReadyFor(3))
	})
	assert.Empty(t, f.drbd.commands(), "a failed disk must not be reattached")
}

func TestSplitBrainWaitsForOperator(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	f.drbd.emit("call helper name:meta peer-node-id:0 conn-name:peer helper:split-brain",
		"destroy connection name:meta peer-node-id:0 conn-name:peer")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal("StandAlone", s.Connection)
		a.Contains(s.Error, "split brain")
	})
	assert.NotContains(t, f.drbd.commands(), "connect meta")
}

func TestSplitBrainDiscardsOnlyAfterSave(t *testing.T) {
	f := newFixture(t, healthyPair(resources.RoleSecondary)...)
	f.saver.fails = 1

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Formatted = true })
	f.drbd.emit("call helper name:meta peer-node-id:0 conn-name:peer helper:split-brain",
		"destroy connection name:meta peer-node-id:0 conn-name:peer")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.SplitBrain)
		a.Contains(s.Error, "antlerctl replication resolve")
	})
	require.Zero(t, f.saver.calls)

	// Nothing is discarded while saving fails.
	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Formatted, s.Discard = true, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Contains(s.Error, "nothing was discarded")
	})
	assert.NotContains(t, f.drbd.commands(), "connect --discard-my-data meta")

	require.Eventually(t, func() bool { return slices.Contains(f.drbd.commands(), "connect --discard-my-data meta") }, 10*time.Second, 10*time.Millisecond)
	f.drbd.emit("create connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Primary")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.SplitBrain)
		a.Empty(s.Error)
	})
	assert.NotContains(t, f.drbd.commands(), "connect meta", "it must reconnect only with --discard-my-data")
}
