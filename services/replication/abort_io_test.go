package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/cosi-project/runtime/pkg/resource/rtestutils"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// The lease is lost while I/O is suspended. The suspended writes must not reach a disk.
func TestForceAbortsSuspendedIO(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) {
		s.Role, s.Epoch, s.Formatted, s.Force = resources.RolePrimary, 3, true, true
	})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal("Diskless", s.Disk)
		a.Empty(s.Suspended)
		a.False(s.ReadyFor(3))
		a.Zero(s.IOErrors, "a forced detach is not a disk failure")
	})

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Epoch, s.Formatted = 4, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseUp, s.Phase)
		a.Equal(resources.RoleSecondary, s.Role)
		a.Equal(uint64(4), s.Epoch)
	})
	assert.Equal(t, []string{cmdDisconnect, "detach 0 --force", "resume-io 0", "secondary 0", "down meta", "adjust meta"}, f.drbd.commands())
}

// holderStatus returns the authority status while this node holds epoch 3, with or without a valid lease.
func holderStatus(lease bool) resources.AuthorityStatusSpec {
	return resources.AuthorityStatusSpec{Self: "n1", IsHolder: true, Epoch: 3, Formatted: true, ConsentID: "consent", OwnConsent: "consent", LeaseValid: lease}
}

// awaitPrimary waits until the replica is the primary of epoch 3, with no abort in progress.
func (f *fixture) awaitPrimary() {
	f.t.Helper()

	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.BrokenOff)
		a.Equal(resources.RolePrimary, s.Role)
		a.Equal(uint64(3), s.Epoch)
	})
	assert.False(f.t, f.handler.refusing.Load())
	assert.False(f.t, f.abortFlag.mayBeSet())
}

// The lease returns, for the same epoch, after the disk was detached.
func TestAbortedReplicaIsReattachedBeforePromotion(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{Mounted: true})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.BrokenOff)
		a.Empty(s.Suspended)
	})
	assert.Contains(t, f.events.all(), "replication.broken-off")
	assert.NotContains(t, f.events.all(), "replication.io-error")
	assert.True(t, f.handler.refusing.Load(), "the peer must not be outdated")
	assert.True(t, f.abortFlag.mayBeSet())

	update(f, resources.NewAuthorityStatus(), func(r *resources.AuthorityStatus) { r.TypedSpec().LeaseValid = true })
	update(f, resources.NewDeviceUse(), func(r *resources.DeviceUse) { r.TypedSpec().Mounted = false })
	f.awaitPrimary()
	assert.Equal(t, []string{cmdDisconnect, "detach 0 --force", "resume-io 0", "secondary 0", "down meta", "adjust meta", "primary 0"}, f.drbd.commands())
}

// The lease returns before the suspended I/O has been aborted.
func TestAbortCompletesWhenLeaseReturns(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)
	f.drbd.refuse["resume-io 0"] = slices.Repeat([]error{refusal("(-1) not yet")}, 100)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.BrokenOff) })

	update(f, resources.NewAuthorityStatus(), func(r *resources.AuthorityStatus) { r.TypedSpec().LeaseValid = true })
	rtestutils.AssertResource(f.ctx, t, f.state, resources.ReplicaSpecID, func(r *resources.ReplicaSpec, a *assert.Assertions) {
		a.True(r.TypedSpec().Force)
		a.Equal(resources.RoleSecondary, r.TypedSpec().Role)
	})
	f.drbd.allow("resume-io 0")
	f.awaitPrimary()

	commands := f.drbd.commands()
	assert.Equal(t, []string{"resume-io 0", "secondary 0", "down meta", "adjust meta", "primary 0"}, commands[len(commands)-5:])
}

// A command that hangs in the kernel blocks all others.
func TestStuckAbortSelfFences(t *testing.T) {
	f := newFixtureWith(t, func(f *fixture) {
		f.deadline = 20 * time.Millisecond
		f.drbd.refuse[cmdDisconnect] = slices.Repeat([]error{refusal("(-1) not yet")}, 1000)
	}, resources.DRBD84, suspendedPrimary()...)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{})

	select {
	case reason := <-f.fenced:
		assert.Contains(t, reason, "suspended I/O could not be aborted")
	case <-f.ctx.Done():
		t.Error("the node did not self-fence")
	}
}

func disklessPrimary() []string {
	return []string{
		"exists resource name:meta role:Primary suspended:no",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 disk:Diskless",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown",
	}
}

// antlerd was restarted after it had detached the disk.
func TestAbortContinuesAfterRestart(t *testing.T) {
	f := newFixtureWith(t, func(f *fixture) { require.NoError(t, f.abortFlag.set()) }, resources.DRBD84, disklessPrimary()...)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.BrokenOff)
		a.Zero(s.IOErrors)
	})
	assert.True(t, f.handler.refusing.Load())

	f.runSpecController(holderStatus(true), resources.DeviceUseSpec{})
	f.awaitPrimary()
	assert.Equal(t, []string{"secondary 0", "down meta", "adjust meta", "primary 0"}, f.drbd.commands())
}

// antlerd was restarted just before clearing the abort flag, or just after setting it.
func TestAttachedSecondaryClearsAbortFlag(t *testing.T) {
	f := newFixtureWith(t, func(f *fixture) { require.NoError(t, f.abortFlag.set()) }, resources.DRBD84, healthyPair(resources.RoleSecondary)...)
	f.runSpecController(holderStatus(true), resources.DeviceUseSpec{})
	f.awaitPrimary()
	assert.Equal(t, []string{"primary 0"}, f.drbd.commands(), "the resource must not be taken down under an active peer")
}

// Writes since the failure reached only the peer, so the peer must take over.
func TestLostDiskIsNotReattached(t *testing.T) {
	for name, setup := range map[string]func(*fixture){
		"detected from the kernel state":   func(*fixture) {},
		"recorded by the previous antlerd": func(f *fixture) { require.NoError(t, f.diskLostFlag.set()) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWith(t, setup, resources.DRBD84, disklessPrimary()...)

			record := holderStatus(true)
			record.UpToDate = []string{"n1", "n2"}
			f.runSpecController(record, resources.DeviceUseSpec{Mounted: true})
			f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
				a.False(s.BrokenOff)
				a.Equal(1, s.IOErrors)
				a.Contains(s.Error, "replace it")
			})
			assert.True(t, f.handler.refusing.Load(), "the peer must not be outdated")

			update(f, resources.NewDeviceUse(), func(r *resources.DeviceUse) { r.TypedSpec().Mounted = false })
			f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
				a.Equal(resources.RoleSecondary, s.Role)
				a.Equal(1, s.IOErrors, "the failure must still be reported after the demotion")
			})
			assert.True(t, f.diskLostFlag.mayBeSet())
			assert.Equal(t, []string{"secondary 0"}, f.drbd.commands())
		})
	}
}

// The disk failed, and then I/O was suspended too.
func TestAbortSkipsDetachOfLostDisk(t *testing.T) {
	f := newFixtureWith(t, func(f *fixture) { require.NoError(t, f.diskLostFlag.set()) }, resources.DRBD84,
		"exists resource name:meta role:Primary suspended:fencing",
		"exists connection name:meta peer-node-id:0 conn-name:peer connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 disk:Diskless",
		"exists peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Off peer-disk:DUnknown")

	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RoleSecondary, s.Role)
		a.False(s.BrokenOff)
		a.Equal(1, s.IOErrors)
	})
	assert.Equal(t, []string{"resume-io 0", "secondary 0"}, f.drbd.commands())
	assert.False(t, f.abortFlag.mayBeSet())
}

// The handler's exit would crash the kernel after the resource is down.
func TestReattachWaitsForHelperThread(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)
	f.drbd.helper.Store(true)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(resources.RoleSecondary, s.Role) })
	require.Eventually(t, func() bool { return f.drbd.helperChecks.Load() > 2 }, 10*time.Second, time.Millisecond)
	assert.NotContains(t, f.drbd.commands(), "down meta")

	f.drbd.helper.Store(false)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.False(s.BrokenOff) })
	assert.Contains(t, f.drbd.commands(), "down meta")
}

// A node that cannot reattach its disk must not keep the epoch.
func TestFailingReattachFailsEpoch(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)
	f.drbd.refuse["down meta"] = slices.Repeat([]error{refusal("(-12) Device is held open by someone")}, 100)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.BrokenOff) })

	update(f, resources.NewAuthorityStatus(), func(r *resources.AuthorityStatus) { r.TypedSpec().LeaseValid = true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(3), s.FailedEpoch)
		a.Contains(s.Error, "has not reattached it yet: reattach the disk: ")
		a.Contains(s.Error, "held open")
	})

	f.drbd.allow("down meta")
	f.awaitPrimary()
}

// No step fails and no event arrives: only the deadline triggers the report.
func TestMountedAbortedReplicaFailsEpoch(t *testing.T) {
	f := newFixture(t, suspendedPrimary()...)
	f.runSpecController(holderStatus(false), resources.DeviceUseSpec{Mounted: true})
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(3), s.FailedEpoch)
		a.Contains(s.Error, "has not reattached it yet")
	})
}
