//go:build vm

package kubernetes

import (
	"fmt"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"antler/api/constants"
	"antler/qemu-tests/lab"
)

const (
	// groups is the number of group snapshots, which are taken sequentially.
	groups = 6
	// leaseTime is longer than a MooseFS client may write to a chunk on one grant from the master
	// (WORKER_BUSY_LAST_SEND_TIMEOUT).
	leaseTime = 6 * time.Second
)

// groupSnapshots takes group snapshots of two volumes under a program that writes like a database: first to its log,
// and to its pages once the log entry is durable.
func (k *testCase) groupSnapshots() {
	d := k.driver(k.podNode)
	volumes := []string{d.create("log", 32*mib, nil), d.create("pages", 32*mib, nil)}
	log, pages := d.mount(volumes[0], "log")+"/f", d.mount(volumes[1], "pages")+"/f"

	// Once the log contains 2, the client has durably written 1 to the pages too.
	k.run("%s/agent order %s %s > /run/order 2>&1 & echo $! > /run/order.pid; until [ \"$(cat %s)\" -ge 2 ] 2>/dev/null; do sleep 0.1; done", lab.ProgramDir, log, pages, log)

	taken := k.takeGroups(volumes, log)

	// Wait until any write that continued into a snapshot would be visible.
	time.Sleep(leaseTime)

	k.run("kill $(cat /run/order.pid); while kill -0 $(cat /run/order.pid) 2>/dev/null; do sleep 0.1; done")

	var count, longest int

	output := k.run("cat /run/order")
	if _, err := fmt.Sscan(output, &count, &longest); err != nil {
		k.fail("parse the writer's output %q: %v", output, err)
	}

	k.result.Figures["written"], k.result.Figures["longest_step_ms"] = count, longest

	for _, group := range taken {
		first, second := k.numberInSnapshot(group.GetSnapshots()[0]), k.numberInSnapshot(group.GetSnapshots()[1])
		k.cluster.Logf("%s: the log is at %d, the pages at %d", group.GetGroupSnapshotId(), first, second)

		if second > first || first == 0 {
			k.fail("in %s the pages are at %d and the log at %d", group.GetGroupSnapshotId(), second, first)
		}
	}

	k.deleteGroups(taken)

	for i, pod := range []string{"log", "pages"} {
		d.unmount(volumes[i], pod)
		d.remove(volumes[i])
	}
}

func (k *testCase) groupClient() csi.GroupControllerClient {
	conn, err := k.cluster.Dial(k.active)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	return csi.NewGroupControllerClient(conn)
}

// takeGroups waits for the log to change before each snapshot. A paused writer would otherwise sleep through them all.
func (k *testCase) takeGroups(volumes []string, log string) []*csi.VolumeGroupSnapshot {
	client := k.groupClient()

	var out []*csi.VolumeGroupSnapshot

	for i := range groups {
		k.run(`n=$(cat %s); while [ "$(cat %[1]s)" = "$n" ]; do sleep 0.1; done`, log)

		begun := time.Now()

		created, err := client.CreateVolumeGroupSnapshot(k.ctx, &csi.CreateVolumeGroupSnapshotRequest{
			Name: fmt.Sprintf("group-%d", i), SourceVolumeIds: volumes,
		})
		k.must(err)

		k.result.Figures["taken_ms"] = time.Since(begun).Milliseconds()
		out = append(out, created.GetGroupSnapshot())
	}

	return out
}

func (k *testCase) deleteGroups(taken []*csi.VolumeGroupSnapshot) {
	client := k.groupClient()

	for _, group := range taken {
		_, err := client.DeleteVolumeGroupSnapshot(k.ctx, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: group.GetGroupSnapshotId()})
		k.must(err)
	}
}

// numberInSnapshot returns the number in the snapshot's file.
func (k *testCase) numberInSnapshot(s *csi.Snapshot) int {
	k.Helper()

	name, _, _ := strings.Cut(s.GetSnapshotId(), ":")
	number := 0

	output := k.run("cat %s/volumes/.snapshots/%s/data/f", constants.MountPath, name)
	if _, err := fmt.Sscanf(strings.TrimSpace(output), "%d", &number); err != nil {
		k.fail("snapshot %s contains %q: %v", name, output, err)
	}

	return number
}
