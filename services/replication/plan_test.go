package replication

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"antler/api/resources"
	"antler/services/replication/drbd"
)

func TestNextStep(t *testing.T) {
	const epoch = 7

	up := drbd.State{
		Known: true, Exists: true, Role: resources.RoleSecondary, Disk: resources.DiskUpToDate, Connection: drbd.Connected,
		PeerRole: resources.RoleSecondary, PeerDisk: resources.DiskUpToDate, Replication: "Established",
	}
	fresh := up
	fresh.Disk, fresh.PeerDisk = drbd.DiskInconsistent, drbd.DiskInconsistent

	with := func(k drbd.State, change func(*drbd.State)) drbd.State {
		change(&k)

		return k
	}

	primary := with(up, func(k *drbd.State) { k.Role = resources.RolePrimary })
	suspended := with(primary, func(k *drbd.State) { k.Suspended, k.Connection = resources.SuspendedFencing, "Connecting" })

	peerInconsistent := with(primary, func(k *drbd.State) { k.PeerDisk = drbd.DiskInconsistent })

	serve := resources.ReplicaSpecSpec{Device: "/dev/vdb", Peer: "n2", ConsentID: "c", Formatted: true, Role: resources.RolePrimary, Epoch: epoch}
	trusting := serve
	trusting.PeerTrusted = true
	standby := serve
	standby.Role = resources.RoleSecondary
	first := serve
	first.Formatted, first.First = false, true
	alone := first
	alone.Peer = ""
	restored := first
	restored.Restored = true
	force := serve
	force.Force = true
	forceDown := standby
	forceDown.Force = true
	noConsent := standby
	noConsent.ConsentID = ""
	away := noConsent
	away.Away = true
	keep := standby
	keep.Role = ""

	split := with(up, func(k *drbd.State) { k.Connection, k.SplitBrain = drbd.StandAlone, true })
	discard := standby
	discard.Discard = true
	discardAndServe := serve
	discardAndServe.Discard = true
	winner := serve
	winner.PeerDiscards = true

	for _, c := range []struct {
		name string
		s    planInput
		want step
	}{
		{"no spec", planInput{kernel: up}, stepNone},
		{"kernel state unknown", planInput{spec: &serve}, stepNone},
		{"device not inspected", planInput{spec: &standby, kernel: drbd.State{Known: true}}, stepInspect},
		{"blank without consent", planInput{spec: &noConsent, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseBlank}}, stepNone},
		{"blank with consent", planInput{spec: &standby, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseBlank, consent: "c"}}, stepCreate},
		{"refused despite consent", planInput{spec: &standby, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseRefused, consent: "c"}}, stepNone},
		{"missing", planInput{spec: &standby, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseMissing, consent: "c"}}, stepNone},
		{"own replica", planInput{spec: &standby, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseDown, consent: "c"}}, stepUp},
		{"own replica, consent unknown", planInput{spec: &noConsent, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseDown}}, stepNone},
		{"inspected under an older consent", planInput{spec: &standby, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseDown, consent: "b"}}, stepInspect},
		{"moved away", planInput{spec: &away, kernel: up}, stepRetire},
		{"moved away and taken down", planInput{spec: &away, kernel: drbd.State{Known: true}, inspection: inspection{phase: resources.ReplicaPhaseDown}}, stepNone},
		{"adopted, stale configuration, consent unknown", planInput{spec: &noConsent, kernel: up, staleConfig: true}, stepNone},
		{"desired state reached", planInput{spec: &serve, kernel: primary}, stepNone},
		{"adopted primary stays primary", planInput{spec: &keep, kernel: primary}, stepNone},
		{"adopted secondary stays secondary", planInput{spec: &keep, kernel: up}, stepNone},

		{"promote", planInput{spec: &serve, kernel: up}, stepPromote},
		{"forced out: not promoted again", planInput{spec: &force, kernel: up}, stepNone},
		{"DRBD 9 lacks its quorum", planInput{spec: &serve, kernel: with(suspended, func(k *drbd.State) { k.Suspended = resources.SuspendedQuorum })}, stepFencePeer},
		{"suspended for another reason too", planInput{spec: &serve, kernel: with(suspended, func(k *drbd.State) { k.Suspended = "user,quorum" })}, stepNone},
		{"DRBD 9 forced out: peer is not fenced", planInput{spec: &force, kernel: with(suspended, func(k *drbd.State) {
			k.Role, k.Suspended = resources.RoleSecondary, resources.SuspendedQuorum
		})}, stepNone},
		{"promote with the peer gone", planInput{spec: &serve, kernel: with(up, func(k *drbd.State) { k.Connection, k.Disk = "Connecting", drbd.DiskConsistent })}, stepPromote},
		{"promotion failed in this epoch", planInput{spec: &serve, kernel: up, failedEpoch: epoch}, stepNone},
		{"promotion failed in an earlier epoch", planInput{spec: &serve, kernel: up, failedEpoch: epoch - 1}, stepPromote},
		{"demote", planInput{spec: &standby, kernel: primary}, stepDemote},

		{"new replicas skip the initial resync", planInput{spec: &first, kernel: fresh}, stepSkipInitialSync},
		{"new replica waits for its peer", planInput{spec: &first, kernel: with(fresh, func(k *drbd.State) { k.Connection = "Connecting" })}, stepNone},
		{"new replica, peer has data", planInput{spec: &first, kernel: with(fresh, func(k *drbd.State) { k.PeerDisk = resources.DiskUpToDate })}, stepNone},
		{"formatted: initial resync is not skipped", planInput{spec: &serve, kernel: fresh}, stepPromote},
		{"initial resync skipped: reconnect", planInput{spec: &first, kernel: with(up, func(k *drbd.State) { k.Connection, k.PeerDisk = drbd.StandAlone, "" })}, stepConnect},
		{"initial resync skipped: connecting", planInput{spec: &first, kernel: with(up, func(k *drbd.State) { k.Connection, k.PeerDisk = "Connecting", "DUnknown" })}, stepNone},
		{"initial resync skipped: peer up to date", planInput{spec: &first, kernel: up}, stepPromote},
		{"new peer gets a full resync", planInput{spec: &first, kernel: with(up, func(k *drbd.State) { k.PeerDisk, k.Replication = drbd.DiskInconsistent, "SyncSource" })}, stepPromote},
		{"unmirrored peer that the quorum trusts", planInput{spec: &trusting, kernel: peerInconsistent}, stepFencePeer},
		{"unmirrored peer already outdated", planInput{spec: &serve, kernel: peerInconsistent}, stepNone},
		{"peer disk unknown", planInput{spec: &trusting, kernel: with(primary, func(k *drbd.State) { k.PeerDisk = "DUnknown" })}, stepNone},
		{"restored: forced promotion", planInput{spec: &restored, kernel: fresh}, stepForcePrimary},
		{"restored, without the peer", planInput{spec: &restored, kernel: with(fresh, func(k *drbd.State) { k.Connection = "Connecting" })}, stepForcePrimary},
		{"restored, but the peer has data", planInput{spec: &restored, kernel: with(fresh, func(k *drbd.State) { k.PeerDisk = resources.DiskUpToDate })}, stepNone},
		{"restored on a replica that has data", planInput{spec: &restored, kernel: up}, stepPromote},
		{"new single replica: forced promotion", planInput{spec: &alone, kernel: with(fresh, func(k *drbd.State) { k.Connection = "" })}, stepForcePrimary},
		{"existing single replica", planInput{spec: &alone, kernel: with(up, func(k *drbd.State) { k.Connection = "" })}, stepPromote},

		{"suspended, handler request in progress", planInput{spec: &serve, kernel: suspended, fencing: true}, stepNone},
		{"suspended, no handler request", planInput{spec: &serve, kernel: suspended}, stepFencePeer},
		{"suspended, lease lost", planInput{spec: &force, kernel: suspended}, stepAbortIO},
		{"suspended, unmounted, lease lost", planInput{spec: &forceDown, kernel: suspended}, stepAbortIO},
		{"force without suspended I/O does not detach", planInput{spec: &force, kernel: primary}, stepNone},
		{"aborted, still primary", planInput{spec: &standby, aborted: true, kernel: with(primary, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepDemote},
		{"aborted, secondary", planInput{spec: &standby, aborted: true, kernel: with(up, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepReattach},

		{"aborted: peer is not fenced", planInput{spec: &serve, aborted: true, kernel: suspended}, stepNone},
		{"failed disk: peer is not fenced", planInput{spec: &serve, kernel: with(suspended, func(k *drbd.State) { k.Disk, k.DiskFailures = drbd.DiskFailed, 1 })}, stepNone},
		{"lost disk: primary is not reattached", planInput{spec: &serve, kernel: with(primary, func(k *drbd.State) { k.Disk = drbd.DiskDiskless }), diskLost: true}, stepNone},
		{"lost disk: stale configuration is not applied", planInput{spec: &serve, diskLost: true, staleConfig: true, kernel: with(primary, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepNone},
		{"lost disk: not promoted on the peer's data", planInput{spec: &serve, diskLost: true, kernel: with(up, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepNone},
		{"lost disk: secondary is not reattached", planInput{spec: &standby, diskLost: true, kernel: with(up, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepNone},
		{"lost disk: diskless peer is not fenced", planInput{spec: &trusting, diskLost: true, kernel: with(peerInconsistent, func(k *drbd.State) { k.Disk, k.PeerDisk = drbd.DiskDiskless, drbd.DiskDiskless })}, stepNone},
		{"aborted: no reconnect before the reattach", planInput{spec: &force, aborted: true, kernel: with(primary, func(k *drbd.State) { k.Disk, k.Connection = drbd.DiskDiskless, drbd.StandAlone })}, stepNone},

		{"half configured", planInput{spec: &standby, kernel: with(up, func(k *drbd.State) { k.Disk = drbd.DiskDiskless })}, stepUp},
		{"disk failure counted: not reattached", planInput{spec: &standby, kernel: with(up, func(k *drbd.State) { k.Disk, k.DiskFailures = drbd.DiskDiskless, 1 }), diskLost: true}, stepNone},
		{"stale configuration", planInput{spec: &serve, kernel: primary, staleConfig: true}, stepUp},
		{"stale configuration, I/O suspended", planInput{spec: &serve, kernel: suspended, staleConfig: true, fencing: true}, stepNone},

		{"StandAlone", planInput{spec: &serve, kernel: with(primary, func(k *drbd.State) { k.Connection = drbd.StandAlone })}, stepConnect},
		{"split brain waits for the operator", planInput{spec: &standby, kernel: with(up, func(k *drbd.State) { k.Connection, k.SplitBrain = drbd.StandAlone, true })}, stepNone},
		{"split brain: discard this replica", planInput{spec: &discard, kernel: split}, stepDiscard},
		{"split brain: demote before discarding", planInput{spec: &discard, kernel: with(split, func(k *drbd.State) { k.Role = resources.RolePrimary })}, stepDemote},
		{"split brain: no discard while primary is requested", planInput{spec: &discardAndServe, failedEpoch: epoch, kernel: with(split, func(k *drbd.State) { k.Role = resources.RolePrimary })}, stepNone},
		{"split brain: no discard while connecting", planInput{spec: &discard, kernel: with(split, func(k *drbd.State) { k.Connection = "Connecting" })}, stepNone},
		{"discard requested without a split brain", planInput{spec: &discard, kernel: with(split, func(k *drbd.State) { k.SplitBrain = false })}, stepConnect},
		{"split brain: the peer discards", planInput{spec: &winner, kernel: with(split, func(k *drbd.State) { k.Role = resources.RolePrimary })}, stepConnect},
		{"single node does not connect", planInput{spec: &alone, kernel: with(primary, func(k *drbd.State) { k.Connection = drbd.StandAlone })}, stepNone},
		{"resync", planInput{spec: &standby, kernel: with(up, func(k *drbd.State) { k.Replication = "SyncTarget" })}, stepMeasure},
	} {
		t.Run(c.name, func(t *testing.T) {
			assert.Equal(t, c.want, nextStep(c.s))
		})
	}
}

func TestStillWanted(t *testing.T) {
	begun := &resources.ReplicaSpecSpec{Role: resources.RolePrimary, Epoch: 3}

	assert.True(t, stepPromote.stillWanted(begun, &resources.ReplicaSpecSpec{Role: resources.RolePrimary, Epoch: 3}))
	assert.False(t, stepPromote.stillWanted(begun, &resources.ReplicaSpecSpec{Role: resources.RoleSecondary, Epoch: 3}))
	assert.False(t, stepPromote.stillWanted(begun, &resources.ReplicaSpecSpec{Role: resources.RolePrimary, Epoch: 4}))
	assert.False(t, stepFencePeer.stillWanted(begun, nil))
	assert.True(t, stepDiscard.stillWanted(begun, &resources.ReplicaSpecSpec{Discard: true, Epoch: 3}))
	assert.False(t, stepDiscard.stillWanted(begun, &resources.ReplicaSpecSpec{Discard: true, Epoch: 4}), "an operator's decision is valid for one epoch")
	assert.False(t, stepDiscard.stillWanted(begun, &resources.ReplicaSpecSpec{Epoch: 3}))
	assert.True(t, stepDemote.stillWanted(begun, nil), "a demotion is never canceled")
}
