package operations

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
	"antler/services/host/blockdev"
)

// fixedView is a cluster that does not change.
type fixedView struct {
	Cluster
	view health.View
}

func (f fixedView) View(context.Context) (health.View, error) { return f.view, nil }

func TestWipeProtectsLastReplica(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)

	configured := filepath.Join(dir, "replica")
	require.NoError(t, os.WriteFile(configured, nil, 0o600))

	holding := func(device, kind, label string) []blockdev.Signature {
		return []blockdev.Signature{{Device: device, Type: kind, Label: label}}
	}

	replicas := map[string]blockdev.Disk{
		"DRBD metadata":       {Path: "other", Signatures: holding("other", "drbd", "")},
		"file system only":    {Path: "other", Signatures: holding("other", "ext4", replicaLabel)},
		"in a partition":      {Path: "other", Partitions: []string{"other1"}, Signatures: holding("other1", "drbd", "")},
		"damaged":             {Path: configured},
		"damaged, whole disk": {Path: "other", Partitions: []string{configured}, Signatures: holding("other", "gpt", "")},
	}
	harmless := map[string]blockdev.Disk{
		"foreign file system": {Path: configured, Signatures: holding(configured, "xfs", "")},
		"unknown data":        {Path: "other"},
	}

	// n2 has the device, and n1 is active.
	cfg := &config.Config{Node: config.Node{Name: "n2", Replica: config.Replica{Device: configured}}}
	reason := func(disk blockdev.Disk, change func(*health.View)) string {
		view := healthtest.View()
		view.Self = "n2"
		change(&view)

		runner := New(Options{Config: cfg, Cluster: fixedView{view: view}})
		_, err := runner.planWipe(t.Context(), disk, false)

		return reasonOf(err)
	}
	peer := func(change func(*resources.NodeReportSpec)) func(*health.View) {
		return func(v *health.View) { healthtest.Edit(v, "n1", change) }
	}

	for state, change := range map[string]func(*health.View){
		"no quorum":            func(v *health.View) { v.Authority.HaveQuorum = false },
		"no holder":            func(v *health.View) { v.Authority.Holder = "" },
		"peer outdated":        func(v *health.View) { v.Authority.UpToDate = []string{"n2"} },
		"peer down":            peer(func(r *resources.NodeReportSpec) { r.Alive = false }),
		"peer diskless":        peer(func(r *resources.NodeReportSpec) { r.Report.Replica.Disk = "Diskless" }),
		"peer not yet serving": peer(func(r *resources.NodeReportSpec) { r.Report.Master.Phase = "stopped" }),
	} {
		for name, disk := range replicas {
			require.Equal(t, "LAST_REPLICA", reason(disk, change), "%s: %s", state, name)
		}

		for name, disk := range harmless {
			require.Empty(t, reason(disk, change), "%s: %s", state, name)
		}
	}

	for name, disk := range replicas {
		require.Empty(t, reason(disk, func(*health.View) {}), name)
	}

	unformatted := func(v *health.View) { v.Authority = resources.AuthorityStatusSpec{HaveQuorum: true} }
	require.Equal(t, "LAST_REPLICA", reason(replicas["DRBD metadata"], unformatted), "all nodes may have been reinstalled")
	require.Empty(t, reason(replicas["damaged"], unformatted), "a first install must be able to use a second-hand disk")
}

func TestWipeOfLastReplicaNeedsItsOwnID(t *testing.T) {
	disk := blockdev.Disk{Path: "disk", Signatures: []blockdev.Signature{{Device: "disk", Type: "ext4", Label: replicaLabel}}}
	plan := func(quorum bool) (*antlerv1.WipeDiskResponse, error) {
		view := healthtest.View()
		view.Authority.HaveQuorum = quorum

		return New(Options{Config: &config.Config{}, Cluster: fixedView{view: view}}).planWipe(t.Context(), disk, true)
	}

	spare, err := plan(true)
	require.NoError(t, err)
	require.False(t, spare.GetLastReplica())
	require.NotContains(t, spare.GetDestroyed(), lastReplicaLoss)

	last, err := plan(false)
	require.NoError(t, err)
	require.True(t, last.GetLastReplica())
	require.Equal(t, []string{`ext4 "antler-meta" on disk, a metadata replica`, lastReplicaLoss}, last.GetDestroyed())
	require.NotEqual(t, spare.GetContentId(), last.GetContentId())

	disk.Unavailable = "is attached to DRBD"
	_, err = plan(false)
	require.Equal(t, "DISK_IN_USE", reasonOf(err))
}

func TestWipePlanShowsPartitions(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)

	partition, link := filepath.Join(dir, "disk1"), filepath.Join(dir, "by-partlabel")
	require.NoError(t, os.WriteFile(partition, nil, 0o600))
	require.NoError(t, os.Symlink(partition, link))

	disk := blockdev.Disk{
		Path: "disk", Partitions: []string{partition, "disk2", "disk3"}, Unrecognized: []string{partition, "disk3"},
		Signatures: []blockdev.Signature{{Device: "disk", Type: "gpt"}},
	}

	for want, node := range map[string]config.Node{
		"replica": {Replica: config.Replica{Device: link}},
		"chunks":  {Chunks: []config.ChunkStore{{Device: link}}},
		"":        {Replica: config.Replica{Device: dir}},
	} {
		runner := New(Options{Config: &config.Config{Node: node}, Cluster: fixedView{view: healthtest.View()}})
		plan, err := runner.planWipe(t.Context(), disk, false)
		require.NoError(t, err)
		require.Equal(t, want, plan.GetDisk().GetConfiguredAs())
		require.Equal(t, []string{
			"gpt on disk", "data without a known signature on " + partition, "data without a known signature on disk3",
		}, plan.GetDestroyed())
	}
}
