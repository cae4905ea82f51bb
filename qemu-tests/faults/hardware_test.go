//go:build vm

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// TestHardwareLost removes hardware permanently, and recovers by following the runbooks in docs/runbooks/README.md.
// The subtest names are part of the report file names.
func TestHardwareLost(t *testing.T) {
	skipWithoutDRBD(t)

	backup := config.Backup{Every: time.Minute, Keep: 1}

	for name, scenario := range map[string]struct {
		backup config.Backup
		run    func(*run)
	}{
		"node":     {run: (*run).nodeReplaced},
		"replicas": {run: (*run).bothReplicasLost},
		"backup":   {backup, (*run).restoreFromBackup},
		"anew":     {run: (*run).restoreOntoNewCluster},
		"apart":    {run: (*run).splitBrain},
		"forced":   {run: (*run).failoverForced},
	} {
		t.Run(name, func(t *testing.T) {
			r := &run{T: t, ctx: t.Context(), seed: 1, backup: scenario.backup, report: &lab.Report{Name: "recovery-" + name}}
			defer r.end()

			r.boot()
			r.activity = "recovery: " + name
			scenario.run(r)
		})
	}
}

// addCase adds a case to the report.
func (r *run) addCase(name, promise string, figures map[string]any) {
	r.add(lab.Case{Name: name, Promise: promise, Figures: figures})
}

// nodeReplaced replaces a node that has a replica and chunks with a new machine, without an outage.
func (r *run) nodeReplaced() {
	m := r.roles()[Standby]
	from := time.Now()

	r.powerCut(m)
	require.NoError(r, r.cluster.ReplaceMachine(r.ctx, m))
	r.powerOn()
	r.awaitProblem("AUTHORITY_FAILED", m.Name, "antlerctl node replace")

	witness := r.roles()[Witness]

	// A preview changes nothing, and prints the flag that confirms the replacement.
	preview := r.mustRun(witness, "antlerctl node replace "+m.Name)

	plan, err := antlerv1.NewClusterServiceClient(r.dial()).ReplaceNode(r.ctx, &antlerv1.ReplaceNodeRequest{Node: m.Name})
	require.NoError(r, err)
	require.False(r, plan.GetDone())
	require.NotEmpty(r, plan.GetOldStore())

	confirm := "antlerctl node replace " + m.Name + " --forget " + plan.GetOldStore()
	require.Contains(r, preview, confirm)
	r.mustRun(witness, confirm+" --reason 'a test'")

	r.windows = append(r.windows, history.Window{From: from, To: time.Now()})
	r.settle("the replacement of " + m.Name)
	r.checkGap(on(PowerCut, Standby), history.GapAround(r.ops(), from, time.Now()), true)
	r.check("NodeReplaced", "a new machine replaces a dead node without an outage, and nothing is lost")
}

// bothReplicasLost loses both metadata disks, and restores from a metalogger.
func (r *run) bothReplicasLost() {
	// Stop the metaloggers, so that only the replicas have the latest changes.
	for _, m := range r.cluster.Machines {
		r.runFault(m, "kill -STOP $(pidof mfsmetalogger)")
	}

	r.finishWork()

	before := r.loseReplicas()
	// Killing the metalogger discards the changes that it was sent but has not read.
	r.runFault(r.cluster.Machine("n3"), "kill -KILL $(pidof mfsmetalogger)")

	source := r.bestSource()
	r.requireLossReported(r.restoreFrom(source))

	// The status may be slightly older than the source.
	missing := max(before, source.GetVersion()) - source.GetVersion()
	lost := r.lostAfterRestore()
	require.NotZero(r, lost, "the operations after the metaloggers stopped must be lost")
	require.LessOrEqual(r, uint64(lost), missing, "more was lost than reported")
	r.checkAfterRestore("BothReplicasLost", "the cluster is restored from a metalogger, and reports the lost changes", map[string]any{
		"served": before, "restored": source.GetVersion(), "said_missing": missing, "lost_operations": lost,
	})
}

// finishWork lets each client complete some more operations, and stops it.
func (r *run) finishWork() {
	for _, w := range r.working {
		r.awaitAcknowledged(w, 20)
		r.stopClient(w)
	}
}

// loseReplicas replaces both replica disks with blank ones, and returns the last metadata version that was served.
func (r *run) loseReplicas() uint64 {
	status, err := r.cluster.Status(r.ctx)
	require.NoError(r, err)

	for _, name := range []string{"n1", "n2"} {
		r.cluster.PowerCut(r.cluster.Machine(name))
		require.NoError(r, r.cluster.ReplaceDisk(r.cluster.Machine(name), "replica", replicaSize))
	}

	r.powerOn()
	r.awaitNoCandidate()

	return status.GetServing().GetMetaVersion()
}

// restoreFromBackup lets the active node make scheduled backups, loses both replicas some time later, and restores the
// latest backup.
func (r *run) restoreFromBackup() {
	serving := r.roles()[Active]

	first := r.awaitBackup(serving, 0)
	// A read-only backup directory is reported as a problem until it is writable again.
	r.runFault(serving, "mount -t tmpfs -o ro none "+config.DefaultBackupDir)
	r.awaitProblem("BACKUP_FAILED", serving.Name)
	r.runFault(serving, "umount "+config.DefaultBackupDir)
	r.awaitSettled()

	second := r.awaitBackup(serving, first.GetVersion())
	require.NotEqual(r, first.GetName(), second.GetName())
	r.cluster.Logf("%s is at version %d, %s at version %d", first.GetName(), first.GetVersion(), second.GetName(), second.GetVersion())

	r.finishWork()

	before := r.loseReplicas()
	kept := r.backups(serving)
	require.Len(r, kept, r.backup.Keep)
	require.GreaterOrEqual(r, kept[0].GetVersion(), second.GetVersion())

	r.requireLossReported(r.restoreFrom(kept[0]))

	missing, lost := before-kept[0].GetVersion(), r.lostAfterRestore()
	require.NotZero(r, lost, "the operations after the backup must be lost")
	require.LessOrEqual(r, uint64(lost), missing, "more was lost than reported")
	r.checkAfterRestore("RestoreFromBackup", "the cluster is restored from the latest scheduled backup, and reports the lost changes", map[string]any{
		"served": before, "restored": kept[0].GetVersion(), "said_missing": missing, "lost_operations": lost,
	})
}

// failoverForced permanently loses the only replica that has every acknowledged write, and forces a failover to the
// outdated one.
func (r *run) failoverForced() {
	first, second := r.roles()[Active], r.roles()[Standby]

	r.finishWork()

	marks := r.cluster.Marks()

	r.powerCut(second)
	r.awaitEvent(first, marks, "authority.outdated")
	r.powerCut(first)
	require.NoError(r, r.cluster.ReplaceDisk(first, "replica", replicaSize))
	r.start([]*lab.Machine{second})
	r.awaitNoCandidate()

	if r.drbd9 {
		// DRBD 9 does this itself to the secondary of a split brain.
		r.mustRun(second, "until drbdsetup outdate 0; do sleep 1; done")
	}

	// The outdated replica lacks only the master's own changes for clients that disconnected.
	r.failover(second.Name)
	r.powerOn()
	r.awaitSettled()
	require.Equal(r, second, r.roles()[Active])
	require.Zero(r, r.lostAfterRestore(), "no client operation ran while the second node was down")
	r.checkAfterRestore("FailoverForced", "the operator forces a failover to a replica that the cluster must not activate automatically", map[string]any{"serving": second.Name})
}

// failover forces a failover to the node.
func (r *run) failover(node string) {
	client := antlerv1.NewClusterServiceClient(r.dial())

	stream, err := client.Failover(r.ctx, &antlerv1.FailoverRequest{Target: node, Force: true, Reason: "a test"})
	require.NoError(r, err)

	for {
		reply, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return
		}

		require.NoError(r, err)
		r.cluster.Logf("failover: %s", reply.GetProgress().GetEvent().GetMessage())
	}
}

// restoreOntoNewCluster loses everything except a backup and the chunk disks, forms a new cluster, and restores from
// them.
func (r *run) restoreOntoNewCluster() {
	serving := r.roles()[Active]

	r.finishWork()

	// An operator would copy the backup off the cluster, and later to a new machine. The test keeps it on a chunk
	// disk.
	const backupCopy = constants.StateDir + "/chunks/0/carried"

	r.mustRun(serving, "antlerctl metadata backup "+backupCopy+" && sync")

	status, err := r.cluster.Status(r.ctx)
	require.NoError(r, err)

	for _, m := range r.cluster.Machines {
		r.cluster.PowerCut(m)
	}

	r.checkInvariants(map[string]any{})
	require.NoError(r, r.cluster.Reinstall(r.ctx))
	r.powerOn()
	r.awaitProblem("NOT_SERVING", lab.AnyNode, "metadata.awaitRestore")
	r.mustRun(serving, fmt.Sprintf("until [ -d %s ]; do sleep 1; done; mkdir -p %s && cp -r %s %s/carried", backupCopy, config.DefaultBackupDir, backupCopy, config.DefaultBackupDir))

	source := r.sourceNamed(serving.Name + "/backup-carried")
	require.GreaterOrEqual(r, source.GetVersion(), status.GetServing().GetMetaVersion())
	r.restoreFrom(source)

	require.Zero(r, r.lostAfterRestore(), "everything was in the backup")
	r.checkAfterRestore("RestoreOntoNewCluster", "a new cluster is restored from the backup and the chunk disks of a lost one", map[string]any{
		"restored": source.GetVersion(),
	})
}

// mustRun runs a command that must succeed, and returns its output.
func (r *run) mustRun(m *lab.Machine, command string) string {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	output, err := m.Console().Run(ctx, command)
	require.NoError(r, err, m.Name)

	return output
}

func (r *run) awaitSettled() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTimeout)
	defer cancel()

	require.NoError(r, r.cluster.AwaitSettled(ctx))
}

// awaitProblem waits for a problem: see lab.Cluster.AwaitProblem.
func (r *run) awaitProblem(reason, node string, terms ...string) {
	r.within(bootTimeout, func(ctx context.Context) error { return r.cluster.AwaitProblem(ctx, reason, node, terms...) })
}

// awaitNoCandidate waits until no replica is eligible to serve.
func (r *run) awaitNoCandidate() { r.within(bootTimeout, r.cluster.AwaitNoCandidate) }

// awaitSplitBrain waits until every node knows of a split brain.
func (r *run) awaitSplitBrain() { r.within(bootTimeout, r.cluster.AwaitSplitBrain) }

// within fails the test unless wait succeeds before the timeout.
func (r *run) within(timeout time.Duration, wait func(context.Context) error) {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()

	require.NoError(r, wait(ctx))
}

// awaitAlive waits until the cluster reports the machine as alive.
func (r *run) awaitAlive(m *lab.Machine) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTimeout)
	defer cancel()

	require.NoError(r, r.cluster.AwaitAlive(ctx, m.Name))
}

// dial connects to the witness, which forwards requests that other nodes must handle.
func (r *run) dial() *grpc.ClientConn {
	conn, err := r.cluster.Dial(r.cluster.Machine("n3"))
	require.NoError(r, err)
	r.Cleanup(func() { _ = conn.Close() })

	return conn
}
