//go:build vm

package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// recordingsDir receives drbdsetup's output, from which services/replication/drbd/testdata/drbd9 is taken.
const recordingsDir = root + "reports/drbd9"

// drbd9Retries is long enough for antlerd to retry the connection three times during a split brain. No retry may
// resolve it.
const drbd9Retries = 95 * time.Second

// TestDRBD9 runs the scenarios in which DRBD 9 differs from 8.4. It needs the image of `make test-drbd9`.
func TestDRBD9(t *testing.T) {
	for _, scenario := range []struct {
		name string
		run  func(*run)
	}{{"failover", (*run).drbd9Failovers}, {"recovery", (*run).drbd9Recovery}, {"outages", (*run).drbd9Outages}} {
		t.Run(scenario.name, func(t *testing.T) {
			r, stop := newRun(t, "drbd9-"+scenario.name, 1)
			defer stop()
			defer r.end()

			r.drbd9 = true
			r.boot()

			loaded := r.mustRun(r.active, "head -1 /proc/drbd; cat /sys/module/drbd/parameters/usermode_helper")
			require.Contains(r, loaded, "version: 9.")
			require.Contains(r, loaded, "disabled")

			scenario.run(r)
		})
	}
}

// single runs a round with one fault.
func (r *run) single(f Fault) { r.round(Round{Faults: []Fault{f}, Hold: longHold, Settle: true}) }

// drbd9Outages fails the active node's disk, cuts all power, and forces a replica that DRBD has outdated.
func (r *run) drbd9Outages() {
	r.single(on(WriteErrors, Active))
	r.single(on(PowerCut, Active, Standby, Witness))
	r.failoverForced()
}

func (r *run) drbd9Failovers() {
	r.recordStatus(r.active, "healthy", "Established")()

	save := r.recordEvents(r.active, "peer-lost")
	r.single(on(LinkCut, Active, Standby))
	save()

	// The active node aborts its suspended I/O, and recreates the resource.
	saveStatus, save := r.recordStatus(r.active, "peer-lost", `"suspended-quorum": true`), r.recordEvents(r.active, "aborted")
	r.single(on(Isolated, Active))
	saveStatus()
	save()

	r.single(on(Switchover, Standby))

	save = r.recordEvents(r.roles()[Standby], "takeover")
	r.single(on(PowerCut, Active))
	save()

	// The peer stays connected without a disk, and then gets a full resync.
	saveStatus, save = r.recordStatus(r.active, "resync", "SyncSource"), r.recordEvents(r.active, "peer-disk-failed")
	r.single(on(WriteErrors, Standby))
	saveStatus()
	save()

	r.checkpoint()
	require.NoError(r, r.verify(map[string]any{}))
}

// verify9 compares the replicas, which antlerd itself does only on DRBD 8.4.
func (r *run) verify9() error {
	const state = "drbdsetup events2 --now --statistics meta"

	active := r.roles()[Active]
	r.mustRun(active, verifyCommand(active))

	output := r.mustRun(active, "while "+state+" | grep -q replication:Verify; do sleep 2; done; "+state+"; dmesg | grep 'Online verify' | tail -1")
	for _, want := range []string{"out-of-sync:0", "connection:Connected", "Online verify done"} {
		if !strings.Contains(output, want) {
			return fmt.Errorf("the replicas differ, or the online verify did not finish: %s", output)
		}
	}

	return nil
}

// drbd9Recovery resolves a split brain, and then restores with only one metadata node.
func (r *run) drbd9Recovery() {
	r.splitBrain()

	target, absent := r.cluster.Machine("n1"), r.cluster.Machine("n2")

	for _, m := range []*lab.Machine{target, absent} {
		r.cluster.PowerCut(m)
		require.NoError(r, r.cluster.ReplaceDisk(m, "replica", replicaSize))
	}

	r.start([]*lab.Machine{target})
	r.awaitNoCandidate()

	source := r.bestSource()
	last := r.restore(&antlerv1.RestoreRequest{Source: source.GetName(), Target: target.Name, LoseAfter: source.GetVersion(), Reason: "a test"})
	require.True(r, last.GetProgress().GetDone())
	r.awaitActive()

	r.version = source.GetVersion()
	r.powerOn()
	r.awaitSettled()
	r.checkAfterRestore("RestoreWithOneNode", "a restore serves before the second metadata node is back", map[string]any{"restored": source.GetVersion()})
}

// recordEvents starts `drbdsetup events2` on the machine. The returned function stops it and saves its output.
func (r *run) recordEvents(m *lab.Machine, name string) (save func()) {
	r.mustRun(m, fmt.Sprintf("drbdsetup events2 >/run/%[1]s.events & echo $! >/run/%[1]s.pid", name))
	r.mustRun(m, fmt.Sprintf("until grep -q 'exists -' /run/%s.events; do sleep 0.2; done", name))

	return func() {
		r.mustRun(m, fmt.Sprintf("kill $(cat /run/%s.pid)", name))
		r.saveRecording(m, name+".events")
	}
}

// recordStatus polls `drbdsetup status --json` on the machine until it contains text. The returned function saves it.
func (r *run) recordStatus(m *lab.Machine, name, text string) (save func()) {
	r.mustRun(m, fmt.Sprintf("(until drbdsetup status --json meta >/run/poll && grep -q '%s' /run/poll; do sleep 1; done; mv /run/poll /run/%s.json) & true", text, name))

	return func() {
		r.mustRun(m, fmt.Sprintf("until [ -e /run/%s.json ]; do sleep 1; done", name))
		r.saveRecording(m, name+".json")
	}
}

// saveRecording copies a file from /run on the machine. A prefix tells its lines from the console's other output.
func (r *run) saveRecording(m *lab.Machine, name string) {
	var text strings.Builder

	for line := range strings.Lines(r.mustRun(m, "sed 's/^/@@/' /run/"+name)) {
		if rest, found := strings.CutPrefix(line, "@@"); found {
			text.WriteString(strings.TrimRight(rest, "\r\n") + "\n")
		}
	}

	require.NotEmpty(r, text.String(), name)
	require.NoError(r, os.MkdirAll(recordingsDir, 0o755))
	require.NoError(r, os.WriteFile(filepath.Join(recordingsDir, name), []byte(text.String()), 0o644))
}
