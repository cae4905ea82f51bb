package replication

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/timing"
)

func TestDecide(t *testing.T) {
	cfg := &config.Config{
		Cluster: config.Cluster{Nodes: []config.Member{
			{Name: "n1", Address: netip.MustParseAddr("10.0.0.1"), Roles: []config.Role{config.RoleMetadata}},
			{Name: "n2", Address: netip.MustParseAddr("10.0.0.2"), Roles: []config.Role{config.RoleMetadata}},
			{Name: "n3", Address: netip.MustParseAddr("10.0.0.3"), Roles: []config.Role{config.RoleWitness}},
		}},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
	}

	const epoch = 5

	record := func(change func(*resources.AuthorityStatusSpec)) *resources.AuthorityStatusSpec {
		r := resources.AuthorityStatusSpec{Epoch: epoch, Self: "n1", ConsentID: "c", OwnConsent: "c", Formatted: true, IsHolder: true, LeaseValid: true}
		change(&r)

		return &r
	}
	mine := record(func(*resources.AuthorityStatusSpec) {})
	lost := record(func(r *resources.AuthorityStatusSpec) { r.LeaseValid = false })
	others := record(func(r *resources.AuthorityStatusSpec) { r.IsHolder, r.LeaseValid, r.Epoch = false, false, epoch+1 })
	starting := record(func(r *resources.AuthorityStatusSpec) { r.Starting, r.LeaseValid = true, false })
	forming := record(func(r *resources.AuthorityStatusSpec) { r.Formatted = false })
	handover := record(func(r *resources.AuthorityStatusSpec) { r.Target = "n2" })
	yielded := record(func(r *resources.AuthorityStatusSpec) {
		r.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: epoch - 1}}
	})
	failed := record(func(r *resources.AuthorityStatusSpec) {
		r.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: epoch - 1, Failed: true}}
	})
	longAgo := record(func(r *resources.AuthorityStatusSpec) {
		r.GiveUps = map[string]resources.GiveUp{"n2": {Epoch: epoch - 2}}
	})
	both := record(func(r *resources.AuthorityStatusSpec) { r.UpToDate = []string{"n1", "n2"} })
	bothLost := record(func(r *resources.AuthorityStatusSpec) { r.UpToDate, r.LeaseValid = []string{"n1", "n2"}, false })
	leaving := record(func(r *resources.AuthorityStatusSpec) { r.Leaving = true })

	primary := &resources.ReplicaStatusSpec{Role: resources.RolePrimary}
	frozen := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, Suspended: resources.SuspendedFencing}
	secondary := &resources.ReplicaStatusSpec{Role: resources.RoleSecondary}
	broken := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, BrokenOff: true}
	lostDisk := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, IOErrors: 1}
	breaking := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, Suspended: resources.SuspendedFencing, BrokenOff: true}
	before := &resources.ReplicaSpecSpec{Role: resources.RolePrimary, Epoch: epoch}

	unused := &resources.DeviceUseSpec{}
	serving := &resources.DeviceUseSpec{Mounted: true, Alive: true}
	killed := &resources.DeviceUseSpec{Mounted: true}

	type want struct {
		role                          resources.ReplicaRole
		epoch                         uint64
		first, force, yields, trusted bool
	}

	for _, c := range []struct {
		name  string
		facts facts
		want  want
	}{
		{"nothing is known", facts{}, want{}},
		{"antlerd starts on a serving node", facts{record: starting, replica: primary, use: serving}, want{}},
		{"its quorum's answers are late", facts{record: starting, replica: primary, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"the use of the device is not known", facts{record: others, replica: primary}, want{}},
		{"granted", facts{record: mine, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted, the first", facts{record: forming, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, first: true}},
		{"granted by a peer that unmounts", facts{record: yielded, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, yields: true}},
		{"granted after the peer failed", facts{record: failed, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted by nobody, the peer gave up once", facts{record: longAgo, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted, and the peer may be next", facts{record: both, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, trusted: true}},
		{"lease lost: the peer is not its business", facts{record: bothLost, replica: primary, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"not granted", facts{record: others, replica: secondary, use: unused}, want{role: resources.RoleSecondary, epoch: epoch + 1}},
		{"lease lost: primary until it is unmounted", facts{record: lost, replica: primary, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"lease lost with frozen I/O: not before the kill", facts{record: lost, replica: frozen, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"lease lost with frozen I/O, killed", facts{record: lost, replica: frozen, use: killed, before: before}, want{role: resources.RolePrimary, epoch: epoch, force: true}},
		{"another holds while this one is frozen", facts{record: others, replica: frozen, use: killed, before: before}, want{role: resources.RolePrimary, epoch: epoch, force: true}},
		{"broken off, and the lease is back: secondary first", facts{record: mine, replica: broken, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"broken off, the lease is back, and it is still mounted", facts{record: mine, replica: broken, use: killed, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"breaking off when the lease comes back is ended", facts{record: mine, replica: breaking, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch, force: true}},
		{"lease lost, mounted, and the kernel has not told yet", facts{record: lost, use: serving, before: before}, want{epoch: epoch}},
		{"not granted, and the kernel has not told yet", facts{record: others, replica: &resources.ReplicaStatusSpec{}, use: unused}, want{epoch: epoch + 1}},
		{"its disk is lost: given up", facts{record: both, replica: lostDisk, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"its disk is lost, given up, still mounted", facts{record: both, replica: lostDisk, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"its disk is lost, and nobody else has everything: given up as well", facts{record: mine, replica: lostDisk, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"unmounted", facts{record: lost, replica: primary, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"frozen with a valid lease is the handler's", facts{record: mine, replica: frozen, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"switchover: primary while it stops", facts{record: handover, replica: primary, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"going down: primary while it stops", facts{record: leaving, replica: primary, use: serving, before: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"going down: then secondary", facts{record: leaving, replica: primary, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"switchover: then secondary", facts{record: handover, replica: primary, use: unused, before: before}, want{role: resources.RoleSecondary, epoch: epoch}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := decide(cfg, c.facts)

			assert.Equal(t, c.want, want{got.Role, got.Epoch, got.First, got.Force, got.PeerYields, got.PeerTrusted})
			assert.Equal(t, "n2", got.Peer)
			assert.Equal(t, "10.0.0.2", got.PeerAddress)
			assert.Equal(t, "10.0.0.1", got.SelfAddress)
			assert.Equal(t, "/dev/vdb", got.Device)
		})
	}
}

func TestTheOtherReplicaIsWhereTheQuorumHasIt(t *testing.T) {
	member := func(name, address string, role config.Role) config.Member {
		return config.Member{Name: name, Address: netip.MustParseAddr(address), Roles: []config.Role{role}}
	}

	// n3 is to have the replica that n2 has.
	cfg := &config.Config{
		Cluster: config.Cluster{Nodes: []config.Member{
			member("n1", "10.0.0.1", config.RoleMetadata), member("n2", "10.0.0.2", config.RoleWitness), member("n3", "10.0.0.3", config.RoleMetadata),
		}},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
	}

	record := resources.AuthorityStatusSpec{Self: "n1", ConsentID: "c", OwnConsent: "c", Replicas: []string{"n1", "n2"}}

	got := decide(cfg, facts{record: &record})
	assert.Equal(t, "n2", got.Peer, "before a person has it moved")
	assert.Equal(t, "10.0.0.2", got.PeerAddress)

	record.Replicas = []string{"n1", "n3"}
	record.Moves = 1
	moved := decide(cfg, facts{record: &record})
	assert.Equal(t, "n3", moved.Peer)

	content, err := renderConfig("n1", moved, timing.Default())
	assert.NoError(t, err)
	assert.Equal(t, []string{"ipv4:10.0.0.1:7790", "ipv4:10.0.0.3:7790"}, endpointsIn(content), "where n2 doesn't call")
	assert.Equal(t, "n3", peerIn(content, "n1"))

	record.Replicas = []string{"n1", "n9"}
	_, err = renderConfig("n1", decide(cfg, facts{record: &record}), timing.Default())
	assert.ErrorContains(t, err, "n9: the quorum counts on its replica, and the configuration has no such node")

	away := record
	away.OwnConsent, away.Away, away.Replicas = "", true, []string{"n2", "n3"}
	got = decide(cfg, facts{record: &away})
	assert.True(t, got.Away)
	assert.Empty(t, got.ConsentID)
}
