package operations

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/resources"
	"antler/services/authority"
	"antler/services/health"
	"antler/services/health/healthtest"
	"antler/services/host/blockdev"
)

// runnerOf returns a runner without services, so a workflow that is not refused panics.
func runnerOf(view health.View, node config.Node) *Runner {
	node.Name = view.Self

	return New(Options{Config: &config.Config{Cluster: view.Cluster, Node: node}, Cluster: fixedView{view: view}})
}

// withoutRole returns the cluster in which the nodes are only clients.
func withoutRole(cluster config.Cluster, nodes ...string) config.Cluster {
	cluster.Nodes = slices.Clone(cluster.Nodes)

	for i, member := range cluster.Nodes {
		if slices.Contains(nodes, member.Name) {
			cluster.Nodes[i].Roles = []config.Role{config.RoleClient}
		}
	}

	return cluster
}

func TestRaftRefusesDRBDOperations(t *testing.T) {
	runner := runnerOf(healthtest.RaftView(3), config.Node{})

	_, err := runner.MoveReplica(t.Context(), "admin", &antlerv1.MoveReplicaRequest{})
	require.Equal(t, "NOT_APPLICABLE", reasonOf(err))

	_, err = runner.ResolveSplitBrain(t.Context(), "admin", &antlerv1.ResolveSplitBrainRequest{Keep: "n1"})
	require.Equal(t, "NOT_APPLICABLE", reasonOf(err))

	err = runner.Failover(t.Context(), "admin", &antlerv1.FailoverRequest{Target: "n2", Force: true, Reason: "why"}, nil)
	require.Equal(t, "NOT_APPLICABLE", reasonOf(err))
}

func TestSwitchoverPrefersBestStandby(t *testing.T) {
	for name, spoil := range map[string]func(*resources.NodeReportSpec){
		"unreachable":   func(r *resources.NodeReportSpec) { r.Alive = false },
		"shutting down": func(r *resources.NodeReportSpec) { r.Report.Leaving = true },
		"catching up":   func(r *resources.NodeReportSpec) { r.Report.Replica.Disk = "Inconsistent" },
		"unstable":      func(r *resources.NodeReportSpec) { r.Report.Unstable = true },
		"loading":       func(r *resources.NodeReportSpec) { r.Report.Follower.Phase = resources.FollowerPhaseLoading },
		"lagging":       func(r *resources.NodeReportSpec) { r.Report.Follower.Lag = 100 },
	} {
		view := healthtest.RaftView(5)
		for _, node := range []string{"n2", "n3", "n5"} {
			healthtest.Edit(&view, node, spoil)
		}

		target, err := switchoverTarget(view, "")
		require.NoError(t, err, name)
		require.Equal(t, "n4", target, name)
		require.Empty(t, switchoverBlocker(view, target), name)
	}

	view := healthtest.RaftView(5)
	view.Cluster = withoutRole(view.Cluster, "n2", "n3")
	require.Equal(t, "n4", bestStandby(view), "n2 and n3 are about to leave")
}

func TestSwitchoverChecksRaftTarget(t *testing.T) {
	view := healthtest.RaftView(3)
	healthtest.Edit(&view, "n2", func(r *resources.NodeReportSpec) { r.Report.Replica.Disk = "Inconsistent" })
	healthtest.Edit(&view, "n3", func(r *resources.NodeReportSpec) {
		r.Report.Replica = resources.ReplicaReport{Phase: "down", Error: "damaged"}
	})
	require.NotEmpty(t, switchoverBlocker(view, "n2"))

	_, err := switchoverTarget(view, "n3")
	require.Equal(t, "TARGET_NOT_UP_TO_DATE", reasonOf(err))

	_, err = switchoverTarget(healthtest.RaftView(1), "")
	require.Equal(t, "NO_TARGET", reasonOf(err))
}

func TestSwitchoverFromStandbyKeepsHolder(t *testing.T) {
	for from, want := range map[string]string{"": "", "n1": "", "n3": "n1"} {
		target, err := requestedTarget(healthtest.RaftView(3), &antlerv1.SwitchoverRequest{From: from})
		require.NoError(t, err)
		require.Equal(t, want, target, from)
	}

	_, err := requestedTarget(healthtest.RaftView(3), &antlerv1.SwitchoverRequest{From: "n9"})
	require.Equal(t, "BAD_FIELD", reasonOf(err))
}

func TestConfigureKeepsOrderOfShrinking(t *testing.T) {
	view := healthtest.RaftView(5)
	view.Self = "n3"

	deleted := view.Cluster
	deleted.Nodes = deleted.Nodes[:3]

	for want, next := range map[string]config.Cluster{"": withoutRole(view.Cluster, "n4", "n5"), "IS_HOLDER": withoutRole(view.Cluster, "n1", "n2"), "REPLICA_THERE": deleted} {
		require.Equal(t, want, reasonOf(checkKeepsReplicas(view, &config.Config{Cluster: next})))
	}

	own := &config.Config{Cluster: withoutRole(view.Cluster, "n3", "n4")}
	require.Equal(t, "REPLICA_THERE", reasonOf(checkKeepsReplicas(view, own)))

	view.Authority.Replicas = []string{"n1", "n2", "n5"}
	require.NoError(t, checkKeepsReplicas(view, own), "the votes have been removed")
}

func TestMovingReplicaDirectoryNeedsForce(t *testing.T) {
	runner := runnerOf(healthtest.RaftView(3), config.Node{Chunks: []config.ChunkStore{{Device: "/dev/sda"}}})
	next := *runner.options.Config

	next.Node.Chunks = []config.ChunkStore{{Device: "/dev/sda"}, {Device: "/dev/sdb"}}
	require.NoError(t, checkKeepsReplicaLocation(runner.options.Config, &next))

	slices.Reverse(next.Node.Chunks)
	require.Equal(t, "REPLICA_THERE", reasonOf(runner.CheckConfigChange(t.Context(), &next, false)))

	for want, failed := range map[string]string{"": "n1", "REPLICA_THERE": "n2"} {
		view := healthtest.RaftView(3)
		healthtest.Edit(&view, failed, func(r *resources.NodeReportSpec) { r.Report.Replica = resources.ReplicaReport{Phase: "missing"} })
		runner.options.Cluster = fixedView{view: view}
		require.Equal(t, want, reasonOf(runner.CheckConfigChange(t.Context(), &next, true)), "the disk of %s has failed", failed)
	}

	require.False(t, othersCanRebuild(healthtest.RaftView(1)))
}

// shrinking is a quorum that n1 and n2 are to leave.
type shrinking struct{ Voters }

func (shrinking) VoterChange(context.Context) (authority.VoterChange, error) {
	return authority.VoterChange{Voters: []string{"n1", "n2", "n3"}, Leave: []string{"n1", "n2"}}, nil
}

func TestActiveNodeCannotLoseItsVote(t *testing.T) {
	view := healthtest.RaftView(3)
	view.Self, view.Cluster = "n3", withoutRole(view.Cluster, "n1", "n2")
	runner := runnerOf(view, config.Node{})
	runner.options.Voters = shrinking{}

	plan, err := runner.ChangeVoters(t.Context(), "admin", &antlerv1.ChangeVotersRequest{})
	require.NoError(t, err)
	require.Contains(t, plan.GetRefused(), "`antlerctl switchover NODE` with a node that keeps its replica (n3)")

	_, err = runner.ChangeVoters(t.Context(), "admin", &antlerv1.ChangeVotersRequest{Apply: true, Reason: "why"})
	require.Equal(t, "CANNOT_CHANGE_VOTERS", reasonOf(err))

	view.Authority.Holder = "n3"
	require.Empty(t, votersBlocker(view))
}

func TestWipeProtectsChunkDiskWithReplica(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)

	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	require.NoError(t, os.WriteFile(first, nil, 0o600))
	require.NoError(t, os.WriteFile(second, nil, 0o600))

	plan := func(device, unavailable string, quorum bool) (*antlerv1.WipeDiskResponse, error) {
		view := healthtest.RaftView(3)
		view.Self, view.Authority.HaveQuorum = "n2", quorum
		disk := blockdev.Disk{Path: device, Unavailable: unavailable, Signatures: []blockdev.Signature{{Device: device, Type: "ext4", Label: chunksLabel}}}

		return runnerOf(view, config.Node{Chunks: []config.ChunkStore{{Device: first}, {Device: second}}}).planWipe(t.Context(), disk, false)
	}

	_, err = plan(first, "is in use", true)
	require.Equal(t, "DISK_IN_USE", reasonOf(err))

	_, err = plan(first, "", false)
	require.Equal(t, "LAST_REPLICA", reasonOf(err))

	_, err = plan(second, "", false)
	require.NoError(t, err)

	allowed, err := plan(first, "", true)
	require.NoError(t, err)
	require.Equal(t, "replica,chunks", allowed.GetDisk().GetConfiguredAs())
	require.Contains(t, allowed.GetDestroyed()[1], "the metadata replica")
}

func TestUnlistedRaftReplicaIsNotCurrent(t *testing.T) {
	view := healthtest.RaftView(3)
	healthtest.Edit(&view, "n2", func(r *resources.NodeReportSpec) { r.Report.Replica.Phase = "blank" })

	source := describeReplica(view, "n2")
	require.False(t, source.GetCurrent())
	require.Equal(t, "its node found no metadata in it: it is blank", source.GetProblem())
}
