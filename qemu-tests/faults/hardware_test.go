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

// TestHardwareLost takes hardware away for good, and goes the ways that
// docs/runbooks/README.md describes.
func TestHardwareLost(t *testing.T) {
	backup := config.Backup{Every: time.Minute, Keep: 1}

	for name, way := range map[string]struct {
		backup config.Backup
		goes   func(*run)
	}{
		"node":     {goes: (*run).nodeReplaced},
		"replicas": {goes: (*run).bothReplicasLost},
		"backup":   {backup, (*run).backToABackup},
		"anew":     {goes: (*run).formedAnew},
		"apart":    {goes: (*run).splitBrain},
		"forced":   {goes: (*run).failoverForced},
	} {
		t.Run(name, func(t *testing.T) {
			r := &run{T: t, ctx: t.Context(), seed: 1, backup: way.backup, report: &lab.Report{Name: "recovery-" + name}}
			defer r.end()

			r.boot()
			r.doing = "the way back: " + name
			way.goes(r)
		})
	}
}

// part adds what was shown to the report.
func (r *run) part(name, promise string, figures map[string]any) {
	r.add(lab.Case{Name: name, Promise: promise, Figures: figures})
}

// nodeReplaced: a new machine takes the place of a node with a replica and with
// chunks, while service goes on.
func (r *run) nodeReplaced() {
	m := r.roles()[Standby]
	from := time.Now()

	r.powerCut(m)
	require.NoError(r, r.cluster.ReplaceMachine(r.ctx, m))
	r.powerOn()
	r.awaitProblem("AUTHORITY_FAILED", m.Name, "antlerctl node replace")

	witness := r.roles()[Witness]

	// A preview changes nothing, and prints the flag that confirms the replacement.
	preview := r.do(witness, "antlerctl node replace "+m.Name)

	plan, err := antlerv1.NewClusterServiceClient(r.dial()).ReplaceNode(r.ctx, &antlerv1.ReplaceNodeRequest{Node: m.Name})
	require.NoError(r, err)
	require.False(r, plan.GetDone())
	require.NotEmpty(r, plan.GetOldStore())

	confirm := "antlerctl node replace " + m.Name + " --forget " + plan.GetOldStore()
	require.Contains(r, preview, confirm)
	r.do(witness, confirm+" --reason 'a test'")

	r.windows = append(r.windows, history.Window{From: from, To: time.Now()})
	r.settle("the replacement of " + m.Name)
	r.inTime(on(PowerCut, Standby), history.GapAround(r.ops(), from, time.Now()), true)
	r.check("NodeReplaced", "a new machine takes a dead node's place while service goes on, and nothing is lost")
}

// bothReplicasLost: both disks with the metadata are gone; a metalogger is left.
func (r *run) bothReplicasLost() {
	// The last changes are in the replicas alone.
	for _, m := range r.cluster.Machines {
		r.harm(m, "kill -STOP $(pidof mfsmetalogger)")
	}

	r.finishWork()

	before := r.loseReplicas()
	// What it was sent and hasn't read goes with it.
	r.harm(r.cluster.Machine("n3"), "kill -KILL $(pidof mfsmetalogger)")

	source := r.bestSource()
	r.requireLossReported(r.restoreFrom(source))

	// The status may be a moment older than the source.
	missing := max(before, source.GetVersion()) - source.GetVersion()
	lost := r.lostAfterRestore()
	require.NotZero(r, lost, "with so much done since a metalogger heard of it")
	require.LessOrEqual(r, uint64(lost), missing, "more was lost than it said")
	r.restored("BothReplicasLost", "the cluster comes back with what a metalogger had, and says what is missing", map[string]any{
		"served": before, "restored": source.GetVersion(), "said_missing": missing, "lost_operations": lost,
	})
}

// finishWork has each client do some more, and end.
func (r *run) finishWork() {
	for _, w := range r.working {
		r.awaitAcknowledged(w, 20)
		r.stopClient(w)
	}
}

// loseReplicas puts blank disks in the place of both replicas, and returns the
// version that was served at last.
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

// backToABackup: the serving node has backed its metadata up on schedule, and both
// replicas are lost a while later.
func (r *run) backToABackup() {
	serving := r.roles()[Serving]

	first := r.awaitBackup(serving, 0)
	// A directory that can't be written to is a problem, until it can.
	r.harm(serving, "mount -t tmpfs -o ro none "+config.DefaultBackupDir)
	r.awaitProblem("BACKUP_FAILED", serving.Name)
	r.harm(serving, "umount "+config.DefaultBackupDir)
	r.awaitSettled()

	second := r.awaitBackup(serving, first.GetVersion())
	require.NotEqual(r, first.GetName(), second.GetName())
	r.cluster.Logf("%s reaches %d, %s reaches %d", first.GetName(), first.GetVersion(), second.GetName(), second.GetVersion())

	r.finishWork()

	before := r.loseReplicas()
	kept := r.backups(serving)
	require.Len(r, kept, r.backup.Keep)
	require.GreaterOrEqual(r, kept[0].GetVersion(), second.GetVersion())

	r.requireLossReported(r.restoreFrom(kept[0]))

	missing, lost := before-kept[0].GetVersion(), r.lostAfterRestore()
	require.NotZero(r, lost, "with so much done since the backup")
	require.LessOrEqual(r, uint64(lost), missing, "more was lost than it said")
	r.restored("BackToABackup", "the cluster comes back with what the last scheduled backup had, and says what is missing", map[string]any{
		"served": before, "restored": kept[0].GetVersion(), "said_missing": missing, "lost_operations": lost,
	})
}

// failoverForced: the only replica that has every acknowledged write is lost for good, and a person has the
// other one serve with what it has.
func (r *run) failoverForced() {
	first, second := r.roles()[Serving], r.roles()[Standby]

	r.finishWork()

	marks := r.cluster.Marks()

	r.powerCut(second)
	r.awaitEvent(first, marks, "authority.outdated")
	r.powerCut(first)
	require.NoError(r, r.cluster.ReplaceDisk(first, "replica", replicaSize))
	r.start([]*lab.Machine{second})
	r.awaitNoCandidate()

	// What is lacking are changes of the master's own, of clients that went.
	r.failover(second.Name)
	r.powerOn()
	r.awaitSettled()
	require.Equal(r, second, r.roles()[Serving])
	require.Zero(r, r.lostAfterRestore(), "nothing was done while the second one was away")
	r.restored("FailoverForced", "by a person's word a replica serves that the cluster itself must not let serve", map[string]any{"serving": second.Name})
}

// failover to the node by a person's word.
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

// formedAnew: of the whole cluster a backup and the disks with chunks are left. A new
// one is formed and goes on from them.
func (r *run) formedAnew() {
	serving := r.roles()[Serving]

	r.finishWork()

	// Somebody carries it elsewhere, and later onto a new machine: here the way is
	// short.
	const carried = constants.StateDir + "/chunks/0/carried"

	r.do(serving, "antlerctl metadata backup "+carried+" && sync")

	status, err := r.cluster.Status(r.ctx)
	require.NoError(r, err)

	for _, m := range r.cluster.Machines {
		r.cluster.PowerCut(m)
	}

	r.neverTwo(map[string]any{})
	require.NoError(r, r.cluster.Reinstall(r.ctx))
	r.powerOn()
	r.awaitProblem("NOT_SERVING", lab.AnyNode, "metadata.awaitRestore")
	r.do(serving, fmt.Sprintf("until [ -d %s ]; do sleep 1; done; mkdir -p %s && cp -r %s %s/carried", carried, config.DefaultBackupDir, carried, config.DefaultBackupDir))

	source := r.sourceCalled(serving.Name + "/backup-carried")
	require.GreaterOrEqual(r, source.GetVersion(), status.GetServing().GetMetaVersion())
	r.restoreFrom(source)

	require.Zero(r, r.lostAfterRestore(), "everything was in the backup")
	r.restored("FormedAnew", "a new cluster goes on from a backup and the disks with chunks of one that is gone", map[string]any{
		"restored": source.GetVersion(),
	})
}

// do types a command that must succeed, and returns what it said.
func (r *run) do(m *lab.Machine, command string) string {
	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	said, err := m.Console().Run(ctx, command)
	require.NoError(r, err, m.Name)

	return said
}

func (r *run) awaitSettled() {
	ctx, cancel := context.WithTimeout(r.ctx, settleTime)
	defer cancel()

	require.NoError(r, r.cluster.AwaitSettled(ctx))
}

// awaitProblem waits for a problem: see lab.Cluster.AwaitProblem.
func (r *run) awaitProblem(reason, node string, terms ...string) {
	r.within(bootTime, func(ctx context.Context) error { return r.cluster.AwaitProblem(ctx, reason, node, terms...) })
}

// awaitNoCandidate waits until no replica is eligible to serve.
func (r *run) awaitNoCandidate() { r.within(bootTime, r.cluster.AwaitNoCandidate) }

// awaitSplitBrain waits until every node knows of a split brain.
func (r *run) awaitSplitBrain() { r.within(bootTime, r.cluster.AwaitSplitBrain) }

// within fails the test unless wait succeeds before the timeout.
func (r *run) within(timeout time.Duration, wait func(context.Context) error) {
	ctx, cancel := context.WithTimeout(r.ctx, timeout)
	defer cancel()

	require.NoError(r, wait(ctx))
}

// awaitHeard waits until the others hear of the machine.
func (r *run) awaitHeard(m *lab.Machine) {
	ctx, cancel := context.WithTimeout(r.ctx, bootTime)
	defer cancel()

	require.NoError(r, r.cluster.AwaitAlive(ctx, m.Name))
}

// dial connects to the witness, which passes on what others must carry out.
func (r *run) dial() *grpc.ClientConn {
	conn, err := r.cluster.Dial(r.cluster.Machine("n3"))
	require.NoError(r, err)
	r.Cleanup(func() { _ = conn.Close() })

	return conn
}
