package replication

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
	"antler/services/replication/drbd"
)

// verifyNow makes an online verify due at once. Successive verifies find the given differences, in KiB.
func verifyNow(mismatches ...int) func(*fixture) {
	return func(f *fixture) { f.verifyDelay, f.drbd.mismatches = time.Millisecond, mismatches }
}

// verifyNowVerified is verifyNow on a node whose replica is already verified.
func verifyNowVerified(mismatches ...int) func(*fixture) {
	return func(f *fixture) {
		verifyNow(mismatches...)(f)
		require.NoError(f.t, f.verifiedFlag.set())
	}
}

func activeSpec(s *resources.ReplicaSpecSpec) {
	s.Role, s.Epoch, s.Formatted, s.PeerTrusted = resources.RolePrimary, 3, true, true
}

func standbySpec(s *resources.ReplicaSpecSpec) { s.Epoch, s.Formatted = 3, true }

// awaitEpoch waits until the controller has processed the initial state and reached epoch 3.
func (f *fixture) awaitEpoch() {
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(uint64(3), s.Epoch) })
}

const (
	cmdDisconnect = "disconnect ipv4:10.0.0.1:7789 ipv4:10.0.0.2:7789 --force"
	cmdVerifyRate = "disk-options 0 --resync-rate=873K"
	cmdResyncRate = "disk-options 0 --resync-rate=20M"
	cmdVerify     = "verify 0 --start=0"
	cmdStatistics = "events2 --now --statistics meta"

	// The events of a verify that the peer started.
	verifyStarted = "change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:VerifyT"
	verifyEnded   = "change peer-device name:meta peer-node-id:0 conn-name:peer volume:0 replication:Established"
)

func TestVerifyFindsIdenticalReplicas(t *testing.T) {
	f := newFixtureWith(t, verifyNow(0), resources.DRBD84, healthyPair(resources.RolePrimary)...)

	f.setSpec(activeSpec)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.Compared.IsZero())
		a.Empty(s.Comparison)
		a.True(s.Sound)
		a.Empty(s.Error)
	})

	assert.Contains(t, f.events.all(), "replication.compared")
	assert.Equal(t, []string{cmdStatistics, cmdVerifyRate, cmdVerify, cmdResyncRate, cmdStatistics}, f.drbd.commands(), "expected one verify and no disconnect")
}

func TestMismatchIsResyncedFromVerifiedReplica(t *testing.T) {
	f := newFixtureWith(t, verifyNowVerified(128, 0), resources.DRBD84, healthyPair(resources.RolePrimary)...)

	f.setSpec(activeSpec)

	// The controller reconnects the replicas, which makes DRBD resync the difference, and verifies again.
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.Compared.IsZero())
		a.Empty(s.Error, "the mismatch is repaired")
	})

	events := f.events.all()
	require.Contains(t, events, "replication.differed")
	assert.Less(t, slices.Index(events, "replication.differed"), slices.Index(events, "replication.compared"))
	assert.Equal(t, []string{cmdStatistics, cmdVerifyRate, cmdVerify, cmdResyncRate, cmdStatistics, cmdDisconnect, "connect meta", cmdStatistics, cmdVerifyRate, cmdVerify, cmdResyncRate, cmdStatistics}, f.drbd.commands())
}

// The local disk may be the one that lost writes.
func TestMismatchIsOnlyReportedOnUnverifiedReplica(t *testing.T) {
	f := newFixtureWith(t, verifyNow(128), resources.DRBD84, healthyPair(resources.RolePrimary)...)

	f.setSpec(activeSpec)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Contains(s.Error, "differ by 128 KiB")
		a.Equal(resources.VerifyMismatch, s.Comparison)
	})
	assert.Equal(t, []string{cmdStatistics, cmdVerifyRate, cmdVerify, cmdResyncRate, cmdStatistics}, f.drbd.commands())
	assert.Contains(t, f.events.all(), "replication.differed")
}

func TestNoVerifyOrRepairDuringSwitchover(t *testing.T) {
	for name, test := range map[string]struct {
		role resources.ReplicaRole
		spec func(*resources.ReplicaSpecSpec)
	}{
		"handing over": {resources.RolePrimary, func(s *resources.ReplicaSpecSpec) { activeSpec(s); s.HandsOver = true }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWith(t, verifyNowVerified(64), resources.DRBD84, healthyPair(test.role)...)

			f.setSpec(test.spec)
			f.awaitEpoch()
			f.drbd.emit(verifyStarted, verifyEnded)
			f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Contains(s.Error, "differ by 64 KiB") })
			assert.NotContains(t, f.drbd.commands(), cmdVerify)
			assert.NotContains(t, f.drbd.commands(), cmdDisconnect)
		})
	}
}

// A standby that receives writes from a peer with possibly different data is no longer verified.
func TestStandbyLosesVerifiedFlag(t *testing.T) {
	served := healthyPair(resources.RoleSecondary)
	served[1] = strings.Replace(served[1], "role:Secondary", "role:Primary", 1)

	for name, test := range map[string]struct {
		running  []string
		then     []string
		verified bool
	}{
		"idle":                           {running: healthyPair(resources.RoleSecondary), verified: true},
		"mismatch":                       {running: healthyPair(resources.RoleSecondary), then: []string{verifyStarted, verifyEnded}},
		"active peer, antlerd restarted": {running: served, verified: true},
		"active peer, not verified since reconnecting": {running: served, then: []string{
			"change connection name:meta peer-node-id:0 conn-name:peer connection:NetworkFailure role:Unknown",
			"change connection name:meta peer-node-id:0 conn-name:peer connection:Connected role:Primary",
		}},
		"resync target":      {running: healthyPair(resources.RoleSecondary), then: []string{strings.Replace(verifyStarted, "VerifyT", "SyncTarget", 1)}},
		"resource destroyed": {running: healthyPair(resources.RoleSecondary), then: []string{"destroy resource name:meta"}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWith(t, verifyNowVerified(64), resources.DRBD84, test.running...)

			f.setSpec(standbySpec)
			f.awaitEpoch()
			f.drbd.emit(test.then...)
			f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(test.verified, s.Sound) })
			assert.NotContains(t, f.drbd.commands(), cmdDisconnect)
		})
	}
}

// The active node reports an outstanding verify even after a restart of antlerd, which cannot know whether its
// predecessor ran one.
func TestActiveNodeReportsOutstandingVerify(t *testing.T) {
	for name, test := range map[string]struct {
		role resources.ReplicaRole
		spec func(*resources.ReplicaSpecSpec)
		want resources.VerifyState
	}{
		"active":  {resources.RolePrimary, activeSpec, resources.VerifyPending},
		"standby": {resources.RoleSecondary, standbySpec, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWith(t, func(f *fixture) {
				verifyNowVerified()(f)
				f.verifyDelay = time.Hour
			}, resources.DRBD84, healthyPair(test.role)...)

			f.setSpec(test.spec)
			f.awaitEpoch()
			f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.Equal(test.want, s.Comparison) })
		})
	}
}

// The result of a verify that a disk failure interrupted is ignored.
func TestInterruptedVerifyIsIgnored(t *testing.T) {
	f := newFixtureWith(t, func(f *fixture) {
		verifyNowVerified(64)(f)
		f.drbd.peerDisk = drbd.DiskDiskless
	}, resources.DRBD84, healthyPair(resources.RoleSecondary)...)

	f.setSpec(standbySpec)
	f.awaitEpoch()
	f.drbd.emit(verifyStarted, verifyEnded)

	require.Eventually(t, func() bool { return slices.Contains(f.drbd.commands(), cmdStatistics) }, 10*time.Second, time.Millisecond)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.Zero(s.Compared)
		a.True(s.Sound, "the flag must be unchanged")
		a.Empty(s.Error)
	})
}

func TestNextStepForVerify(t *testing.T) {
	k := drbd.State{
		Known: true, Exists: true, Role: resources.RolePrimary, Disk: resources.DiskUpToDate, Connection: drbd.Connected,
		PeerRole: resources.RoleSecondary, PeerDisk: resources.DiskUpToDate, Replication: drbd.Established,
	}
	var in planInput

	for name, test := range map[string]struct {
		change func()
		want   step
	}{
		"due":                               {func() {}, stepVerify},
		"not due":                           {func() { in.verifyDue = false }, stepNone},
		"handing over":                      {func() { in.spec.HandsOver = true }, stepNone},
		"resync running":                    {func() { in.kernel.Replication = "SyncSource" }, stepMeasure},
		"suspended":                         {func() { in.kernel.Suspended = "user" }, stepNone},
		"unread result comes first":         {func() { in.verifyFinished = true }, stepVerifyResult},
		"no role requested":                 {func() { in.verifyFinished, in.spec.Role, in.verifyDue = true, "", false }, stepNone},
		"disconnected":                      {func() { in.kernel.Connection = drbd.StandAlone }, stepConnect},
		"disconnected, fencing in progress": {func() { in.kernel.Connection, in.fencing = drbd.StandAlone, true }, stepNone},
	} {
		t.Run(name, func(t *testing.T) {
			in = planInput{spec: new(specWith(activeSpec)), kernel: k, verifyDue: true}
			test.change()
			assert.Equal(t, test.want, nextStep(in))
		})
	}
}

// The peer started the verify, so this node only records the result.
func TestStandbyRecordsVerifyResult(t *testing.T) {
	f := newFixtureWith(t, verifyNow(0), resources.DRBD84, healthyPair(resources.RoleSecondary)...)

	f.setSpec(standbySpec)
	f.awaitEpoch()
	assert.Empty(t, f.drbd.commands(), "a standby must not start a verify")

	f.drbd.emit(verifyStarted)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.Comparing) })

	f.drbd.emit(verifyEnded)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.False(s.Comparing)
		a.False(s.Compared.IsZero())
		a.True(s.Sound)
	})
	assert.NotContains(t, f.events.all(), "replication.compared", "only the active node emits the event")
}

// The next disk to be attached is either a different one or one that has failed.
func TestDiskFailureClearsVerifiedFlag(t *testing.T) {
	f := newFixtureWith(t, verifyNowVerified(), resources.DRBD84, healthyPair(resources.RolePrimary)...)
	f.verifyDelay = time.Hour

	f.setSpec(activeSpec)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.True(s.Sound) })

	f.drbd.emit("change device name:meta volume:0 minor:0 disk:Failed", "change device name:meta volume:0 minor:0 disk:Diskless")
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) { a.False(s.Sound) })
}

func TestDRBD9IsNotVerified(t *testing.T) {
	f := newFixtureWith(t, verifyNow(64), resources.DRBD9, healthyPair(resources.RolePrimary)...)

	f.setSpec(activeSpec)
	f.awaitEpoch()
	f.drbd.emit(verifyStarted, verifyEnded)
	f.await(func(s resources.ReplicaStatusSpec, a *assert.Assertions) {
		a.True(s.ReadyFor(3))
		a.False(s.Comparing)
		a.Empty(s.Comparison, "there is nothing to wait for")
	})
	assert.Empty(t, f.drbd.commands())
}

func TestVerifySchedule(t *testing.T) {
	now := time.Now()
	v := verifyState{delay: time.Minute, interval: time.Hour}
	is := func(connection string, connects int) drbd.State {
		return drbd.State{Known: true, Connection: connection, Connects: connects, Replication: drbd.Established}
	}

	up, away, again := is(drbd.Connected, 1), is("Connecting", 1), is(drbd.Connected, 2)

	v.observe(drbd.State{}, away, now)
	assert.Zero(t, v.untilDue(now), "no verify is scheduled while disconnected")

	v.observe(away, again, now)
	assert.Equal(t, time.Minute, v.untilDue(now))
	assert.False(t, v.isDue(now))
	assert.True(t, v.isDue(now.Add(time.Minute)))

	// A running resync postpones the verify.
	syncing := again
	syncing.Replication = "SyncSource"
	now = now.Add(30 * time.Second)

	v.observe(again, syncing, now)
	assert.Equal(t, time.Minute, v.untilDue(now))

	v.observe(syncing, again, now)
	assert.Equal(t, time.Minute, v.untilDue(now), "the delay counts from the end of the resync")

	// A result is dropped with its connection, whether or not the disconnect was observed.
	for _, after := range []drbd.State{away, again} {
		after.Verifies = 4
		v.passedAt, v.due, v.handled = now, now.Add(v.interval), 3

		v.observe(up, after, now)
		assert.Zero(t, v.passedAt)
		assert.NotEqual(t, now.Add(v.interval), v.due)
		assert.Equal(t, 4, v.handled, "results of the old connection can no longer be read")
	}

	// The verify after a first mismatch has no backoff.
	v.mismatches = 1
	v.observe(away, up, now)
	assert.Equal(t, time.Minute, v.untilDue(now))

	// Repeated mismatches back off exponentially.
	v.mismatches = 2
	v.observe(away, up, now)
	assert.Equal(t, 4*time.Minute, v.untilDue(now))

	v.mismatches = 1000
	v.observe(away, up, now)
	assert.Equal(t, 64*time.Minute, v.untilDue(now))
}
