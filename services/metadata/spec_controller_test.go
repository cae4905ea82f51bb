package metadata

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"antler/api/resources"
)

func TestExpectedChunkservers(t *testing.T) {
	authority := resources.AuthorityStatusSpec{Members: []resources.MemberStatus{
		{Name: "n1", Alive: true, Roles: []string{"metadata", "chunkserver"}},
		{Name: "n2", Alive: true, Roles: []string{"metadata", "chunkserver"}},
		{Name: "n3", Alive: true, Roles: []string{"witness"}},
		{Name: "n4", Roles: []string{"chunkserver"}},
	}}

	assert.Equal(t, 1, expectedChunkservers(&authority, 1))
	assert.Equal(t, 2, expectedChunkservers(&authority, 2))
	assert.Equal(t, 2, expectedChunkservers(&authority, 3), "there is no chunkserver for the third copy")

	authority.Members[0].Alive = false
	assert.Equal(t, 1, expectedChunkservers(&authority, 2), "chunkservers on unreachable nodes are skipped")
}

func TestWantedMaster(t *testing.T) {
	const epoch = 7

	holder := resources.AuthorityStatusSpec{Self: "n1", Epoch: epoch, IsHolder: true, LeaseValid: true, Formatted: true, MetaVersion: 42, MetadataID: 9}

	with := func(change func(*resources.AuthorityStatusSpec)) resources.AuthorityStatusSpec {
		authority := holder
		change(&authority)

		return authority
	}

	ready := resources.ReplicaStatusSpec{
		Phase: resources.ReplicaPhaseUp, Role: resources.RolePrimary, Disk: "UpToDate", Epoch: epoch, Device: "/dev/drbd0",
	}

	replicaWith := func(change func(*resources.ReplicaStatusSpec)) resources.ReplicaStatusSpec {
		replica := ready
		change(&replica)

		return replica
	}

	secondary := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Role = resources.RoleSecondary })
	// This state occurs briefly after antlerd starts on the active node.
	adopted := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Epoch = 0 })
	unknown := resources.ReplicaStatusSpec{}
	diskless := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Disk = "Diskless" })
	fencing := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Suspended = "fencing" })
	suspended := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Suspended = "user" })
	peerError := replicaWith(func(r *resources.ReplicaStatusSpec) { r.Error = "split brain" })

	running := &resources.MasterSpecSpec{Run: true, Epoch: epoch}
	runningBefore := &resources.MasterSpecSpec{Run: true, Epoch: epoch - 1}

	for _, c := range []struct {
		name      string
		authority resources.AuthorityStatusSpec
		replica   resources.ReplicaStatusSpec
		before    *resources.MasterSpecSpec
		decided   bool
		run       bool
		stop      resources.StopMode
	}{
		{"granted and promoted", holder, ready, nil, true, true, resources.StopKill},
		{"granted, not yet promoted", holder, secondary, nil, true, false, resources.StopKill},
		{"already serving", holder, ready, running, true, true, resources.StopKill},
		{"paused", with(func(w *resources.AuthorityStatusSpec) { w.LeaseValid, w.Paused = false, true }), ready, running, true, true, resources.StopKill},
		{"lease lost", with(func(w *resources.AuthorityStatusSpec) { w.LeaseValid = false }), ready, running, true, false, resources.StopKill},
		{"another node is the holder", with(func(w *resources.AuthorityStatusSpec) { w.IsHolder = false }), ready, running, true, false, resources.StopKill},
		{"switchover", with(func(w *resources.AuthorityStatusSpec) { w.Target = "n2" }), ready, running, true, false, resources.StopClean},
		{"node is shutting down", with(func(w *resources.AuthorityStatusSpec) { w.Leaving = true }), ready, running, true, false, resources.StopClean},
		{"switchover to this node", with(func(w *resources.AuthorityStatusSpec) { w.Target = "n1" }), ready, running, true, true, resources.StopKill},

		{"antlerd starting: lease unknown", with(func(w *resources.AuthorityStatusSpec) { w.Starting, w.LeaseValid = true, false }), ready, nil, false, false, ""},
		{"antlerd starting: replica state unknown", holder, unknown, nil, false, false, ""},
		{"antlerd starting: replica epoch unknown", holder, adopted, nil, false, false, ""},
		{"antlerd starting: lease expired", with(func(w *resources.AuthorityStatusSpec) { w.LeaseValid = false }), unknown, nil, true, false, resources.StopKill},

		{"suspended for fencing", holder, fencing, running, true, true, resources.StopKill},
		{"suspended for another reason", holder, suspended, running, true, false, resources.StopKill},
		{"disk failed", holder, diskless, running, true, false, resources.StopKill},
		{"no longer primary", holder, secondary, running, true, false, resources.StopKill},
		{"peer error", holder, peerError, running, true, true, resources.StopKill},
		{"next epoch on the same node", holder, ready, runningBefore, true, true, resources.StopKill},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, decided := wantedMaster(&c.authority, &c.replica, c.before)

			assert.Equal(t, c.decided, decided)

			if !decided {
				return
			}

			assert.Equal(t, c.run, got.Run)
			assert.Equal(t, c.stop, got.Stop)
			assert.Equal(t, uint64(42), got.MinMetaVersion)
			assert.Equal(t, uint64(9), got.MetadataID)
			assert.Equal(t, uint64(epoch), got.Epoch)
			assert.False(t, got.Format)
		})
	}
}
