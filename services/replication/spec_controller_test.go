package replication

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"antler/api/config"
	"antler/api/resources"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

func TestDesiredSpec(t *testing.T) {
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
	paused := record(func(r *resources.AuthorityStatusSpec) { r.LeaseValid, r.Paused = false, true })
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
	suspended := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, Suspended: resources.SuspendedFencing}
	secondary := &resources.ReplicaStatusSpec{Role: resources.RoleSecondary}
	aborted := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, BrokenOff: true}
	lostDisk := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, IOErrors: 1}
	aborting := &resources.ReplicaStatusSpec{Role: resources.RolePrimary, Suspended: resources.SuspendedFencing, BrokenOff: true}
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
		facts specInput
		want  want
	}{
		{"nothing is known", specInput{}, want{}},
		{"antlerd starts on the active node", specInput{record: starting, replica: primary, use: serving}, want{}},
		{"starting keeps the previous role", specInput{record: starting, replica: primary, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"device use unknown", specInput{record: others, replica: primary}, want{}},
		{"granted", specInput{record: mine, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted the first epoch", specInput{record: forming, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, first: true}},
		{"granted after the peer stepped down", specInput{record: yielded, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, yields: true}},
		{"granted after the peer failed", specInput{record: failed, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted, the peer stepped down in an earlier epoch", specInput{record: longAgo, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch}},
		{"granted, the peer is up to date", specInput{record: both, replica: secondary, use: unused}, want{role: resources.RolePrimary, epoch: epoch, trusted: true}},
		{"lease lost: the peer is not trusted", specInput{record: bothLost, replica: primary, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"paused: no demotion", specInput{record: paused, replica: primary, use: unused, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"paused, suspended: no force", specInput{record: paused, replica: suspended, use: killed, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"not granted", specInput{record: others, replica: secondary, use: unused}, want{role: resources.RoleSecondary, epoch: epoch + 1}},
		{"lease lost: primary until it is unmounted", specInput{record: lost, replica: primary, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"lease lost, suspended: no force before the kill", specInput{record: lost, replica: suspended, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"lease lost, suspended, killed", specInput{record: lost, replica: suspended, use: killed, previous: before}, want{role: resources.RolePrimary, epoch: epoch, force: true}},
		{"another holder, suspended, killed", specInput{record: others, replica: suspended, use: killed, previous: before}, want{role: resources.RolePrimary, epoch: epoch, force: true}},
		{"aborted, lease returned: demote first", specInput{record: mine, replica: aborted, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"aborted, lease returned, still mounted", specInput{record: mine, replica: aborted, use: killed, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"abort continues when the lease returns", specInput{record: mine, replica: aborting, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch, force: true}},
		{"lease lost, mounted, role unknown", specInput{record: lost, use: serving, previous: before}, want{epoch: epoch}},
		{"not granted, role unknown", specInput{record: others, replica: &resources.ReplicaStatusSpec{}, use: unused}, want{epoch: epoch + 1}},
		{"disk lost: demote", specInput{record: both, replica: lostDisk, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"disk lost, still mounted", specInput{record: both, replica: lostDisk, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"disk lost, no up-to-date peer: demote", specInput{record: mine, replica: lostDisk, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"unmounted", specInput{record: lost, replica: primary, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"suspended with a valid lease: no force", specInput{record: mine, replica: suspended, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"switchover: primary while mounted", specInput{record: handover, replica: primary, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"shutdown: primary while mounted", specInput{record: leaving, replica: primary, use: serving, previous: before}, want{role: resources.RolePrimary, epoch: epoch}},
		{"shutdown: secondary once unmounted", specInput{record: leaving, replica: primary, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
		{"switchover: secondary once unmounted", specInput{record: handover, replica: primary, use: unused, previous: before}, want{role: resources.RoleSecondary, epoch: epoch}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := desiredSpec(cfg, c.facts)

			assert.Equal(t, c.want, want{got.Role, got.Epoch, got.First, got.Force, got.PeerYields, got.PeerTrusted})
			assert.Equal(t, "n2", got.Peer)
			assert.Equal(t, "10.0.0.2", got.PeerAddress)
			assert.Equal(t, "10.0.0.1", got.SelfAddress)
			assert.Equal(t, "/dev/vdb", got.Device)
		})
	}
}

func TestPeerComesFromQuorumRecord(t *testing.T) {
	member := func(name, address string, role config.Role) config.Member {
		return config.Member{Name: name, Address: netip.MustParseAddr(address), Roles: []config.Role{role}}
	}

	// The configuration assigns n2's replica to n3.
	cfg := &config.Config{
		Cluster: config.Cluster{Nodes: []config.Member{
			member("n1", "10.0.0.1", config.RoleMetadata), member("n2", "10.0.0.2", config.RoleWitness), member("n3", "10.0.0.3", config.RoleMetadata),
		}},
		Node: config.Node{Name: "n1", Replica: config.Replica{Device: "/dev/vdb"}},
	}

	record := resources.AuthorityStatusSpec{Self: "n1", ConsentID: "c", OwnConsent: "c", Replicas: []string{"n1", "n2"}}

	got := desiredSpec(cfg, specInput{record: &record})
	assert.Equal(t, "n2", got.Peer, "the operator has not moved the replica yet")
	assert.Equal(t, "10.0.0.2", got.PeerAddress)

	record.Replicas = []string{"n1", "n3"}
	record.Moves = 1
	moved := desiredSpec(cfg, specInput{record: &record})
	assert.Equal(t, "n3", moved.Peer)

	driver := drbd.Driver{Node: "n1", Module: moduleOf(t, resources.DRBD84)}

	content, err := driver.RenderConfig(moved, timing.Default())
	assert.NoError(t, err)
	assert.Regexp(t, `(?s)address ipv4 10\.0\.0\.1:7790;.*address ipv4 10\.0\.0\.3:7790;`, content, "the port must differ from the one that n2 connects to")
	assert.Equal(t, "n3", drbd.ConfiguredPeer(content, "n1"))

	record.Replicas = []string{"n1", "n9"}
	_, err = driver.RenderConfig(desiredSpec(cfg, specInput{record: &record}), timing.Default())
	assert.ErrorContains(t, err, "n9: the quorum records a replica on this node, but the node is not in the configuration")

	away := record
	away.OwnConsent, away.Away, away.Replicas = "", true, []string{"n2", "n3"}
	got = desiredSpec(cfg, specInput{record: &away})
	assert.True(t, got.Away)
	assert.Empty(t, got.ConsentID)
}
