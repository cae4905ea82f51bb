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

// splitBrain causes and resolves a split brain. One replica serves without its peer and loses power, the operator
// restores onto the peer, and then the first one returns. Each has changes that the other lacks.
func (r *run) splitBrain() {
	roles, from := r.roles(), time.Now()
	first, second := roles[Active], roles[Standby]

	heal := r.link([]*lab.Machine{first, second}, true, lab.Rule{Cut: true})
	r.awaitProblem("REPLICA_OUTDATED", second.Name)
	r.awaitAcknowledged(r.working[first.Name], 10)

	// The client on the second machine may hang for as long as the first one is active.
	for _, m := range []*lab.Machine{first, roles[Witness]} {
		r.stopClient(r.working[m.Name])
	}

	status, err := r.cluster.Status(r.ctx)
	require.NoError(r, err)

	cut := time.Now()

	r.powerCut(first)
	heal()
	r.awaitNoCandidate()

	source := r.sourceNamed(roles[Witness].Name + "/metalogger")
	last := r.restore(&antlerv1.RestoreRequest{Source: source.GetName(), Target: second.Name, LoseAfter: source.GetVersion(), Reason: restoreReason})
	require.True(r, last.GetProgress().GetDone())
	require.Equal(r, second.Name, last.GetProgress().GetNode())

	// Give the second replica changes that the first one never had.
	r.awaitAcknowledged(r.working[second.Name], 10)

	r.powerOn()
	// The second node may report the split brain before the first one is reported as alive.
	r.awaitSplitBrain()
	r.awaitAlive(first)
	r.cluster.Logf("%s and %s are in split brain", first.Name, second.Name)

	r.windows = append(r.windows, history.Window{From: from, To: time.Now()})

	saveEvents := func() {}
	if r.drbd9 {
		saveEvents = r.recordEvents(first, "split-brain")
		r.sleep(drbd9Retries)
	}

	saved := r.resolve(first, second, status.GetServing().GetMetaVersion(), cut)
	r.awaitSettled()
	saveEvents()
	r.awaitAcknowledged(r.working[second.Name], 1)

	figures := map[string]any{"saved": saved.GetVersion(), "restored": source.GetVersion()}

	r.stopClients()
	r.checkInvariants(figures)

	// The lost operations cannot outnumber the changes that the first replica had beyond the metalogger's.
	lost := r.lostAfterRestore()
	figures["lost_operations"] = lost
	require.LessOrEqual(r, uint64(lost), saved.GetVersion()-min(saved.GetVersion(), source.GetVersion()), "more was lost than was discarded")

	require.NoError(r, r.verify(figures))
	r.checkAfterRestore("SplitBrain", "diverged replicas stay disconnected until the operator resolves the split brain, and the discarded one is backed up first", figures)
}

// resolve keeps the second machine's replica, and returns the backup of the first one's. The first machine was active
// until cut.
func (r *run) resolve(first, second *lab.Machine, version uint64, cut time.Time) *antlerv1.MetadataSource {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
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

	// The plan describes each replica's history, and the time of its last change.
	require.Contains(r, strings.Join(plan.GetKeep().GetStory(), "\n"), restoreReason)
	require.Greater(r, len(plan.GetDiscard().GetStory()), 1, "the history has the replica's version, and that it is outdated")

	status, err := r.cluster.Status(ctx)
	require.NoError(r, err)
	require.NotContains(r, status.GetAuthority().GetUpToDate(), first.Name)
	require.WithinDuration(r, cut, plan.GetDiscard().GetTime().AsTime(), time.Minute, "the last change that only %s has", first.Name)

	saved := r.sourceNamed(plan.GetSaved())
	require.GreaterOrEqual(r, saved.GetVersion(), version, "the backup lacks changes that the first node had served")
	require.Equal(r, plan.GetDiscard().GetVersion(), saved.GetVersion())

	// The preview must not resolve anything.
	r.sleep(10 * time.Second)
	r.awaitSplitBrain()

	done, err := client.ResolveSplitBrain(ctx, &antlerv1.ResolveSplitBrainRequest{Keep: second.Name, Discard: first.Name, Reason: "a test"})
	require.NoError(r, err)
	require.True(r, done.GetRecorded())

	return saved
}
