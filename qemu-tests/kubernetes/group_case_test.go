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
	// groups of snapshots that are taken, one after the other.
	groups = 6
	// leaseTime is more than what MooseFS lets a client write to a chunk by one word of the
	// master (WORKER_BUSY_LAST_SEND_TIMEOUT).
	leaseTime = 6 * time.Second
)

// snapshotsAtOnce takes snapshots of two volumes under a program that writes as a database
// does: first to its log, and to its pages what is there for good.
func (k *trial) snapshotsAtOnce() {
	d := k.driver(k.pods)
	volumes := []string{d.create("log", 32*mib, nil), d.create("pages", 32*mib, nil)}
	log, pages := d.mount(volumes[0], "log")+"/f", d.mount(volumes[1], "pages")+"/f"

	// With 2 in the log, 1 has left the client for good, also for the pages.
	k.run("%s/agent order %s %s > /run/order 2>&1 & echo $! > /run/order.pid; until [ \"$(cat %s)\" -ge 2 ] 2>/dev/null; do sleep 0.1; done", lab.ProgramDir, log, pages, log)

	taken := k.takeGroups(volumes)

	// What was written on would be there by then.
	time.Sleep(leaseTime)

	k.run("kill $(cat /run/order.pid); while kill -0 $(cat /run/order.pid) 2>/dev/null; do sleep 0.1; done")

	var count, longest int

	said := k.run("cat /run/order")
	if _, err := fmt.Sscan(said, &count, &longest); err != nil {
		k.fail("the program that writes says %q: %v", said, err)
	}

	k.result.Figures["written"], k.result.Figures["longest_step_ms"] = count, longest

	for _, group := range taken {
		first, second := k.inSnapshot(group.GetSnapshots()[0]), k.inSnapshot(group.GetSnapshots()[1])
		k.cluster.Logf("%s: the log goes to %d, the pages to %d", group.GetGroupSnapshotId(), first, second)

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

func (k *trial) groupClient() csi.GroupControllerClient {
	conn, err := k.cluster.Dial(k.serving)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	return csi.NewGroupControllerClient(conn)
}

func (k *trial) takeGroups(volumes []string) []*csi.VolumeGroupSnapshot {
	client := k.groupClient()

	var out []*csi.VolumeGroupSnapshot

	for i := range groups {
		begun := time.Now()

		made, err := client.CreateVolumeGroupSnapshot(k.ctx, &csi.CreateVolumeGroupSnapshotRequest{
			Name: fmt.Sprintf("group-%d", i), SourceVolumeIds: volumes,
		})
		k.must(err)

		k.result.Figures["taken_ms"] = time.Since(begun).Milliseconds()
		out = append(out, made.GetGroupSnapshot())
	}

	return out
}

func (k *trial) deleteGroups(taken []*csi.VolumeGroupSnapshot) {
	client := k.groupClient()

	for _, group := range taken {
		_, err := client.DeleteVolumeGroupSnapshot(k.ctx, &csi.DeleteVolumeGroupSnapshotRequest{GroupSnapshotId: group.GetGroupSnapshotId()})
		k.must(err)
	}
}

// inSnapshot is the number that a snapshot's file has.
func (k *trial) inSnapshot(s *csi.Snapshot) int {
	k.Helper()

	name, _, _ := strings.Cut(s.GetSnapshotId(), ":")
	number := 0

	said := k.run("cat %s/volumes/.snapshots/%s/data/f", constants.MountPath, name)
	if _, err := fmt.Sscanf(strings.TrimSpace(said), "%d", &number); err != nil {
		k.fail("snapshot %s has %q: %v", name, said, err)
	}

	return number
}
