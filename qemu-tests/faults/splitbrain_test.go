//go:build vm

package faults

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// restoreReason is the operator's reason for the restore. The history of the restored replica must repeat it.
const restoreReason = "provoke a split brain"

// splitBrain: one replica serves without the other and loses its power; a person
// has the other one serve; then the first comes back. Both hold what the other
// doesn't.
func (r *run) splitBrain() {
	roles, from := r.roles(), time.Now()
	first, second := roles[Serving], roles[Standby]

	heal := r.link([]*lab.Machine{first, second}, true, lab.Rule{Cut: true})
	r.awaitProblem("REPLICA_OUTDATED", second.Name)
	r.awaitAcknowledged(r.working[first.Name], 10)

	// The one on the second machine may hang as long as the first one serves.
	for _, m := range []*lab.Machine{first, roles[Witness]} {
		r.stopClient(r.working[m.Name])
	}

	status, err := r.cluster.Status(r.ctx)
	require.NoError(r, err)

	cut := time.Now()

	r.powerCut(first)
	heal()
	r.awaitNoCandidate()

	source := r.sourceCalled(roles[Witness].Name + "/metalogger")
	last := r.restore(&antlerv1.RestoreRequest{Source: source.GetName(), Target: second.Name, LoseAfter: source.GetVersion(), Reason: restoreReason})
	require.True(r, last.GetProgress().GetDone())
	require.Equal(r, second.Name, last.GetProgress().GetNode())

	// So that the second one has what the first one never had.
	r.awaitAcknowledged(r.working[second.Name], 10)

	r.powerOn()
	// The second one may tell of it before the first is heard of.
	r.awaitSplitBrain()
	r.awaitHeard(first)
	r.cluster.Logf("%s and %s are apart", first.Name, second.Name)

	r.windows = append(r.windows, history.Window{From: from, To: time.Now()})

	saved := r.resolve(first, second, status.GetServing().GetMetaVersion(), cut)
	r.awaitSettled()
	r.awaitAcknowledged(r.working[second.Name], 1)

	figures := map[string]any{"saved": saved.GetVersion(), "restored": source.GetVersion()}

	r.stopClients()
	r.neverTwo(figures)

	// No more operations are lost than the first one had changes beyond the metalogger's.
	lost := r.lostAfterRestore()
	figures["lost_operations"] = lost
	require.LessOrEqual(r, uint64(lost), saved.GetVersion()-min(saved.GetVersion(), source.GetVersion()), "more was lost than was given up")

	require.NoError(r, r.verify(figures))
	r.restored("SplitBrain", "two replicas that were written apart stay apart until a person decides; what is given up is saved first", figures)
}

// resolve keeps what the second machine has, and returns where that of the first
// is saved. The first one served until the cut.
func (r *run) resolve(first, second *lab.Machine, version uint64, cut time.Time) *antlerv1.MetadataSource {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	client := antlerv1.NewClusterServiceClient(r.dial())

	_, err := client.ResolveSplitBrain(ctx, &antlerv1.ResolveSplitBrainRequest{Keep: first.Name})
	require.Equal(r, "NOT_SERVED", lab.ErrorReason(err), "%v", err)

	plan, err := client.ResolveSplitBrain(ctx, &antlerv1.ResolveSplitBrainRequest{Keep: second.Name})
	require.NoError(r, err)
	require.False(r, plan.GetRecorded())
	require.Equal(r, first.Name, plan.GetDiscard().GetNode())

	for _, line := range slices.Concat(plan.GetKeep().GetStory(), plan.GetDiscard().GetStory(), plan.GetGivenUp()) {
		r.cluster.Logf("split brain: %s", line)
	}

	// Who wrote what, until when.
	require.Contains(r, strings.Join(plan.GetKeep().GetStory(), "\n"), restoreReason)
	require.Greater(r, len(plan.GetDiscard().GetStory()), 1, "the history has the replica's version, and that it is outdated")

	status, err := r.cluster.Status(ctx)
	require.NoError(r, err)
	require.NotContains(r, status.GetAuthority().GetUpToDate(), first.Name)
	require.WithinDuration(r, cut, plan.GetDiscard().GetTime().AsTime(), time.Minute, "the last change that only %s has", first.Name)

	saved := r.sourceCalled(plan.GetSaved())
	require.GreaterOrEqual(r, saved.GetVersion(), version, "what the first one had served is not all saved")
	require.Equal(r, plan.GetDiscard().GetVersion(), saved.GetVersion())

	// Nothing happens by itself.
	r.pass(10 * time.Second)
	r.awaitSplitBrain()

	done, err := client.ResolveSplitBrain(ctx, &antlerv1.ResolveSplitBrainRequest{Keep: second.Name, Discard: first.Name, Reason: "a test"})
	require.NoError(r, err)
	require.True(r, done.GetRecorded())

	return saved
}
