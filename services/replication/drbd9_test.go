package replication

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

// peerLost9 returns DRBD 9's events2 listing for a replica that has lost its peer.
func peerLost9(role resources.ReplicaRole, disk, suspended string) []string {
	return []string{
		"exists resource name:meta role:" + string(role) + " suspended:" + suspended + " force-io-failures:no may_promote:no promotion_score:10101",
		"exists connection name:meta peer-node-id:1 conn-name:n2 connection:Connecting role:Unknown",
		"exists device name:meta volume:0 minor:0 backing_dev:/dev/vdb disk:" + disk + " client:no quorum:no",
		"exists peer-device name:meta peer-node-id:1 conn-name:n2 volume:0 replication:Off peer-disk:DUnknown peer-client:no resync-suspended:no",
		"exists path name:meta peer-node-id:1 conn-name:n2 local:ipv4:10.0.0.1:7789 peer:ipv4:10.0.0.2:7789 established:no",
	}
}

const (
	noQuorum = "(-25) No quorum"
	noData   = "(-2) Need access to UpToDate data"
)

func (f *fixture) promote(epoch uint64) {
	f.t.Helper()
	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Role, s.Epoch, s.Formatted = resources.RolePrimary, epoch, true })
}

func TestDRBD9PromotesAloneAfterOutdate(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RoleSecondary, resources.DiskUpToDate, "quorum")...)
	f.drbd.refuse["primary meta"] = []error{refusal(noQuorum)}

	f.promote(2)
	require.Eventually(t, func() bool { return len(f.drbd.commands()) > 1 }, 10*time.Second, time.Millisecond)
	assert.Equal(t, []string{"resource-options meta --quorum=2", "primary meta"}, f.drbd.commands())

	f.fencer.answers <- nil

	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
	assert.Equal(t, []string{
		"resource-options meta --quorum=2", "primary meta", "resource-options meta --quorum=off", "primary meta",
	}, f.drbd.commands())
}

func TestDRBD9DoesNotPromoteWithoutOutdate(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RoleSecondary, resources.DiskUpToDate, "quorum")...)

	for range 1000 {
		f.drbd.refuse["primary meta"] = append(f.drbd.refuse["primary meta"], refusal(noQuorum))
	}

	f.fencer.answers <- errors.New("no leader")

	f.promote(2)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(uint64(2), s.FailedEpoch)
		a.NotEmpty(s.Error)
	})
	assert.NotContains(t, strings.Join(f.drbd.commands(), "\n"), "quorum=off")
	assert.NotContains(t, strings.Join(f.drbd.commands(), "\n"), "--force")
}

// DRBD considers the disk only Consistent, because its primary disappeared without notice.
func TestDRBD9ForcesConsistentDisk(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RoleSecondary, drbd.DiskConsistent, "quorum")...)
	f.drbd.refuse["primary meta"] = []error{refusal(noData), refusal(noData)}
	f.fencer.answers <- nil

	f.promote(2)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
	assert.Equal(t, []string{
		"resource-options meta --quorum=2", "primary meta",
		"resource-options meta --quorum=off", "primary meta", "primary meta --force",
	}, f.drbd.commands())
}

func TestDRBD9NeverForcesStaleDisk(t *testing.T) {
	for _, disk := range []string{drbd.DiskOutdated, drbd.DiskInconsistent, drbd.DiskDiskless} {
		t.Run(disk, func(t *testing.T) {
			fake := newFakeDRBD(t, peerLost9(resources.RoleSecondary, disk, "quorum")...)
			e := executor9(t, fake, fakeFencer{make(chan error)})
			errRefused := refusal(noData)

			err := e.promoteAlone(t.Context(), specWith(func(*resources.ReplicaSpecSpec) {}), func() drbd.State { return drbd.State{Disk: disk} }, errRefused)
			require.ErrorIs(t, err, errRefused)
			assert.Empty(t, fake.commands())
		})
	}
}

func executor9(t *testing.T, fake *fakeDRBD, f Fencer) executor {
	t.Helper()

	return executor{
		drbd:   drbd.Driver{Runner: fake, Node: "n1", Module: moduleOf(t, resources.DRBD9)},
		fencer: f, timing: timing.Default(),
	}
}

// After a reconnect, the quorum's record that the peer is outdated may be stale.
func TestDRBD9DoesNotPromoteAloneAfterReconnect(t *testing.T) {
	fake := newFakeDRBD(t, peerLost9(resources.RoleSecondary, resources.DiskUpToDate, "quorum")...)
	answer := fakeFencer{make(chan error, 1)}
	answer.answers <- nil

	calls := 0
	latest := func() drbd.State {
		calls++

		return drbd.State{Disk: resources.DiskUpToDate, Connection: "Connecting", Connects: calls}
	}

	errRefused := refusal(noQuorum)
	err := executor9(t, fake, answer).promoteAlone(t.Context(), specWith(func(*resources.ReplicaSpecSpec) {}), latest, errRefused)
	require.ErrorIs(t, err, errRefused)
	assert.Empty(t, fake.commands())
}

func TestDRBD9DoesNotOutdateUpToDatePeer(t *testing.T) {
	fake := newFakeDRBD(t)
	errRefused := refusal(noQuorum)
	latest := func() drbd.State {
		return drbd.State{Disk: resources.DiskUpToDate, Connection: drbd.Connected, PeerDisk: resources.DiskUpToDate}
	}

	err := executor9(t, fake, fakeFencer{make(chan error)}).promoteAlone(t.Context(), specWith(func(*resources.ReplicaSpecSpec) {}), latest, errRefused)
	require.ErrorIs(t, err, errRefused)
	assert.Empty(t, fake.commands())
}

func TestDRBD9ResumesAfterOutdate(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RolePrimary, resources.DiskUpToDate, "quorum")...)

	f.promote(3)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal("quorum", s.Suspended) })
	assert.Empty(t, f.drbd.commands())

	f.fencer.answers <- nil

	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.RolePrimary, s.Role)
		a.Empty(s.Suspended)
	})
	assert.Equal(t, []string{"resource-options meta --quorum=off"}, f.drbd.commands())
}

// A quorum option left over from an earlier period without the peer must not apply to a new promotion.
func TestDRBD9RequiresBothBeforePromotion(t *testing.T) {
	fake := newFakeDRBD(t)
	fake.refuse["resource-options meta --quorum=2"] = []error{refusal("busy")}

	e := executor9(t, fake, nil)
	require.Error(t, e.promote(t.Context(), specWith(func(*resources.ReplicaSpecSpec) {}), func() drbd.State { return drbd.State{} }))
	assert.NotContains(t, fake.commands(), "primary meta")

	require.NoError(t, e.drbd.RequireBoth(t.Context(), specWith(func(s *resources.ReplicaSpecSpec) { s.Peer = "" })))
	assert.Len(t, fake.commands(), 1, "a single node needs no peer")
}

func TestDRBD9ForceAbortsSuspendedIO(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RolePrimary, resources.DiskUpToDate, "quorum")...)

	f.setSpec(func(s *resources.ReplicaSpecSpec) {
		s.Role, s.Epoch, s.Formatted, s.Force = resources.RolePrimary, 3, true, true
	})
	require.Eventually(t, func() bool { return len(f.drbd.commands()) >= 3 }, 10*time.Second, time.Millisecond)

	f.setSpec(func(s *resources.ReplicaSpecSpec) { s.Epoch, s.Formatted = 4, true })
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Equal(resources.ReplicaPhaseUp, s.Phase)
		a.Equal(resources.RoleSecondary, s.Role)
		a.Equal(uint64(4), s.Epoch)
	})
	assert.Equal(t, []string{"secondary meta --force", "disconnect meta 1 --force", "down meta", "adjust meta"}, f.drbd.commands())
}

func TestDRBD9PromoteDisconnectsHungPeer(t *testing.T) {
	f := newFixtureOf(t, resources.DRBD9, healthyPair(resources.RoleSecondary)...)
	f.drbd.refuse["primary meta"] = []error{refusal("(-1) Multiple primaries not allowed by config"), refusal("(-1) Multiple primaries not allowed by config")}

	f.promote(2)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.ReadyFor(2)) })
	assert.Contains(t, f.drbd.commands(), "disconnect meta 1 --force")
}

func TestDRBD9RestoresWithoutPeerAfterOutdate(t *testing.T) {
	for answer, want := range map[error][]string{
		nil:                     {"resource-options meta --quorum=off", "primary meta --force"},
		errors.New("no leader"): nil,
	} {
		fake, fencer := newFakeDRBD(t), fakeFencer{make(chan error, 1)}
		fake.refuse["primary meta --force"] = []error{refusal(noQuorum)}
		fencer.answers <- answer

		spec := specWith(func(*resources.ReplicaSpecSpec) {})
		err := executor9(t, fake, fencer).forcePrimary(t.Context(), spec, func() drbd.State { return drbd.State{} })
		require.ErrorIs(t, err, answer)
		assert.Equal(t, append([]string{"resource-options meta --quorum=2", "primary meta --force"}, want...), fake.commands())
	}
}

func TestDRBD9Plan(t *testing.T) {
	secondary := drbd.State{Known: true, Exists: true, Role: resources.RoleSecondary, Disk: resources.DiskUpToDate, Connection: drbd.StandAlone}
	split := secondary
	split.SplitBrain = true
	formerPrimary := secondary
	formerPrimary.Connection, formerPrimary.Quorate = drbd.Connecting, true
	peerBehind := drbd.State{
		Known: true, Exists: true, Role: resources.RolePrimary, Disk: resources.DiskUpToDate, Suspended: resources.SuspendedQuorum,
		Connection: drbd.Connected, PeerDisk: drbd.DiskDiskless,
	}

	for name, c := range map[string]struct {
		kernel  drbd.State
		aborted bool
		change  func(*resources.ReplicaSpecSpec)
		want    step
	}{
		"an aborted replica is kept while it is mounted": {secondary, true, func(s *resources.ReplicaSpecSpec) { s.InUse = true }, stepNone},
		"an aborted replica is recreated when unmounted": {secondary, true, func(*resources.ReplicaSpecSpec) {}, stepReattach},
		"an aborted replica is not promoted":             {secondary, true, func(s *resources.ReplicaSpecSpec) { s.InUse, s.Role = true, resources.RolePrimary }, stepNone},
		"a lone secondary gives up its quorum":           {formerPrimary, false, func(*resources.ReplicaSpecSpec) {}, stepRequireBoth},
		"an assumed split brain is retried":              {split, false, func(*resources.ReplicaSpecSpec) {}, stepConnect},
		"the operator's decision ends a split brain":     {split, false, func(s *resources.ReplicaSpecSpec) { s.Discard = true }, stepDiscard},
		"a connected peer that is behind is fenced":      {peerBehind, false, func(s *resources.ReplicaSpecSpec) { s.Role = resources.RolePrimary }, stepFencePeer},
	} {
		spec := specWith(c.change)
		assert.Equal(t, c.want, nextStep(planInput{spec: &spec, kernel: c.kernel, aborted: c.aborted, drbd9: true}), name)
	}
}

func TestDRBD9ForcesOutdatedDiskOnlyForAnOperator(t *testing.T) {
	forced := resources.ReplicaSpecSpec{Forced: true}

	assert.True(t, mayForce(forced, drbd.State{Disk: drbd.DiskOutdated}))
	assert.False(t, mayForce(resources.ReplicaSpecSpec{}, drbd.State{Disk: drbd.DiskOutdated}))
	assert.False(t, mayForce(forced, drbd.State{Disk: drbd.DiskInconsistent}))
	assert.False(t, mayForce(forced, drbd.State{Disk: drbd.DiskOutdated, Connection: drbd.Connected}))
}

func TestDRBD9AssumesSplitBrainAfterRefusals(t *testing.T) {
	const change = "change connection name:meta peer-node-id:1 conn-name:n2 connection:"

	f := newFixtureOf(t, resources.DRBD9, peerLost9(resources.RoleSecondary, resources.DiskUpToDate, "quorum")...)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(drbd.Connecting, s.Connection) })

	for range 3 {
		f.drbd.emit(change+"Disconnecting", change+"StandAlone", change+"Connecting")
	}

	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.SplitBrain)
		a.Contains(s.Error, "probable split brain")
	})

	f.drbd.emit(change + "Connected")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.False(s.SplitBrain) })
}
