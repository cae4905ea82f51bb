//go:build vm

package kubernetes

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
	"antler/services/volume"
)

const mib = 1 << 20

// lifecycle runs every operation that a claim can request on one volume.
func (k *testCase) lifecycle() {
	d, other := k.driver(k.podNode), k.driver(k.active)
	handle := d.create("claim-a", 32*mib, nil)
	pod := d.mount(handle, "a")

	k.run("echo one > %s/f && sync %[1]s/f", pod)

	// The quota is enforced with EDQUOT, and the write succeeds after an expansion.
	if output := k.run("dd if=/dev/zero of=%s/big bs=1M count=48 conv=fsync 2>&1; true", pod); !strings.Contains(output, "quota exceeded") {
		k.fail("wrote 48 MiB to a 32 MiB volume: %s", output)
	}

	_, err := d.ControllerExpandVolume(k.ctx, &csi.ControllerExpandVolumeRequest{VolumeId: handle, CapacityRange: &csi.CapacityRange{RequiredBytes: 96 * mib}})
	k.must(err)
	k.run("dd if=/dev/zero of=%s/big bs=1M count=48 conv=fsync", pod)

	stats, err := d.NodeGetVolumeStats(k.ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: pod})
	k.must(err)

	if usage := stats.GetUsage()[0]; usage.GetTotal() != 96*mib || usage.GetUsed() < 48*mib || usage.GetUsed() > 49*mib {
		k.fail("want 96 MiB total and 48 MiB used, got %v", usage)
	}

	// The attachment is exclusive.
	if err := other.stage(handle, "b"); status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "n3") {
		k.fail("staging on a second node must fail and name the attached node: %v", err)
	}

	k.checkSnapshotAndClone(d, handle, pod)
	k.checkModify(d, handle, pod)

	d.unmount(handle, "a")

	// The volume follows the pod to another node.
	moved := other.mount(handle, "b")

	output, err := k.active.Console().Run(k.ctx, "cat "+moved+"/f")
	k.must(err)

	if !strings.Contains(output, "two") {
		k.fail("the moved pod read %q", output)
	}

	other.unmount(handle, "b")
	d.remove(handle)
	k.undelete(d, handle)
	k.checkNoMounts()
}

// checkSnapshotAndClone takes a snapshot, restores it, and clones the volume.
func (k *testCase) checkSnapshotAndClone(d *driver, handle, pod string) {
	taken, err := d.CreateSnapshot(k.ctx, &csi.CreateSnapshotRequest{Name: "monday", SourceVolumeId: handle})
	k.must(err)
	k.run("echo two > %s/f && sync %[1]s/f", pod)

	snapshot := taken.GetSnapshot().GetSnapshotId()

	for name, c := range map[string]struct {
		source *csi.VolumeContentSource
		want   string
	}{
		"restored": {&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: snapshot},
		}}, "one"},
		"cloned": {&csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: handle},
		}}, "two"},
	} {
		begin := time.Now()
		second := d.create(name, 96*mib, c.source)
		k.result.Figures[name+"_ms"] = time.Since(begin).Milliseconds()

		at := d.mount(second, name)

		if output := k.run("cat %s/f; sha256sum < %s/big; sha256sum < %s/big", at, at, pod); !isCopy(output, c.want) {
			k.fail("volume %s contains %q, want %q and an identical large file", name, output, c.want)
		}

		d.unmount(second, name)
		d.remove(second)
	}

	_, err = d.DeleteSnapshot(k.ctx, &csi.DeleteSnapshotRequest{SnapshotId: snapshot})
	k.must(err)
}

// checkModify changes the volume's parameters, and checks that they also apply to existing files.
func (k *testCase) checkModify(d *driver, handle, pod string) {
	k.run("mkdir -p %s/deep/er && echo old > %s/deep/er/f", pod, pod)

	_, err := d.ControllerModifyVolume(k.ctx, &csi.ControllerModifyVolumeRequest{
		VolumeId: handle, MutableParameters: map[string]string{"copies": "1", "trashTime": "5h"},
	})
	k.must(err)

	name, _, _ := strings.Cut(handle, ":")

	for tool, want := range map[string]string{"mfsgetsclass": ": antler-1", "mfsgettrashretention": ": 5 (5h)"} {
		if output := k.run("%s %s%s/deep/er/f", tool, lab.MountPath, volume.PathOf(name)); !strings.Contains(output, want) {
			k.fail("%s of an existing file printed %q, want %q", tool, output, want)
		}
	}
}

// isCopy reports whether the output has the small file's content followed by two equal checksums.
func isCopy(output, content string) bool {
	fields := strings.Fields(output)

	return len(fields) == 5 && fields[0] == content && fields[1] == fields[3]
}

// undelete restores a deleted volume through the API, and mounts it by its original handle.
func (k *testCase) undelete(d *driver, handle string) {
	_, err := d.ControllerGetVolume(k.ctx, &csi.ControllerGetVolumeRequest{VolumeId: handle})
	if status.Code(err) != codes.NotFound {
		k.fail("the deleted volume still exists: %v", err)
	}

	conn, err := k.cluster.Dial(k.active)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	name, _, _ := strings.Cut(handle, ":")

	_, err = antlerv1.NewVolumeServiceClient(conn).Undelete(k.ctx, &antlerv1.VolumeServiceUndeleteRequest{Name: name})
	k.must(err)

	if output := k.run("cat %s/f", d.mount(handle, "c")); !strings.Contains(output, "two") {
		k.fail("the undeleted volume contains %q", output)
	}

	d.unmount(handle, "c")
	d.remove(handle)
}

// antlerdRestarted restarts antlerd under a writing pod, and then kills it. The kill may remove the Raft leader and so
// restart the master. Operations in flight may then fail (docs/limits.md), as in any failover.
func (k *testCase) antlerdRestarted() {
	d := k.driver(k.podNode)
	handle := d.create("claim-b", 512*mib, nil)
	pod := d.mount(handle, "a")
	workload := k.startWorkload(pod)

	k.run("systemctl restart antlerd")
	k.must(workload.AwaitAcknowledged(k.ctx, time.Now(), 50))

	killed := time.Now()
	k.run("kill -KILL $(pidof antlerd)")
	k.must(workload.AwaitAcknowledged(k.ctx, killed, 50))

	_, err := k.cluster.AwaitServing(k.ctx, "")
	k.must(err)

	back := time.Now()

	// The new antlerd knows about the pod's mount.
	_, err = retry(k.ctx, func(ctx context.Context) (*csi.NodeGetVolumeStatsResponse, error) {
		return d.NodeGetVolumeStats(ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: pod})
	})
	k.must(err)

	k.result.Figures["driver_back_ms"] = time.Since(killed).Milliseconds()
	k.must(workload.Stop(k.ctx))
	k.checkWorkload(workload, history.Window{From: killed, To: back})

	d.unmount(handle, "a")
	d.remove(handle)
	k.checkNoMounts()
}

// powerCut cuts the active node's power under a writing pod.
func (k *testCase) powerCut() {
	d := k.driver(k.podNode)
	handle := d.create("claim-c", 512*mib, nil)
	pod := d.mount(handle, "a")
	workload := k.startWorkload(pod)

	cut := k.cluster.PowerCut(k.active)

	k.must(workload.AwaitAcknowledged(k.ctx, cut, 50))

	gap, _ := history.LongestGap(workload.Ops())
	k.result.Figures["gap_ms"] = gap.Milliseconds()
	k.cluster.Logf("the pod's longest gap: %.1f s", gap.Seconds())

	// The new active node provisions volumes and knows the existing attachments.
	next := d.create("claim-during-failover", 64*mib, nil)
	k.result.Figures["provisioned_again_after_ms"] = time.Since(cut).Milliseconds()
	d.remove(next)

	_, err := k.cluster.AwaitServing(k.ctx, k.active.Name)
	k.must(err)

	back := time.Now()

	third := slices.IndexFunc(k.cluster.Machines, func(m *lab.Machine) bool { return m != k.active && m != k.podNode })
	if err := k.driver(k.cluster.Machines[third]).stage(handle, "b"); status.Code(err) != codes.FailedPrecondition {
		k.fail("the new active node did not reject a second attachment: %v", err)
	}

	k.must(k.cluster.PowerOn(k.ctx, k.active))
	k.must(workload.Stop(k.ctx))
	k.checkWorkload(workload, history.Window{From: cut, To: back})

	d.unmount(handle, "a")
	d.remove(handle)
	k.checkNoMounts()
}

// provisioning measures the latency of CreateVolume.
func (k *testCase) provisioning() {
	const (
		single = 20
		storm  = 40
	)

	d := k.driver(k.active)

	var (
		times   []time.Duration
		handles []string
	)

	for i := range single {
		begin := time.Now()
		handles = append(handles, d.create(fmt.Sprintf("one-%d", i), 64*mib, nil))
		times = append(times, time.Since(begin))
	}

	k.recordPercentiles("one", times)

	// Request each volume of the storm twice, concurrently.
	var (
		group sync.WaitGroup
		mu    sync.Mutex
		seen  = map[string]string{}
		took  []time.Duration
	)

	begin := time.Now()

	for i := range 2 * storm {
		group.Go(func() {
			name := fmt.Sprintf("storm-%d", i/2)
			handle, err := d.tryCreate(name, 64*mib, nil)

			mu.Lock()
			defer mu.Unlock()

			if err != nil {
				k.fail("create %s: %v", name, err)

				return
			}

			took = append(took, time.Since(begin))

			if first, found := seen[name]; found && first != handle {
				k.fail("%s was created twice: %s and %s", name, first, handle)
			}

			seen[name] = handle
		})
	}

	group.Wait()
	k.recordPercentiles("storm", took)
	k.result.Figures["storm_volumes"] = storm

	for _, handle := range seen {
		handles = append(handles, handle)
	}

	for _, handle := range handles {
		d.remove(handle)
	}
}

func (k *testCase) recordPercentiles(of string, times []time.Duration) {
	slices.SortFunc(times, func(a, b time.Duration) int { return cmp.Compare(a, b) })
	k.result.Figures[of+"_p50_ms"] = times[len(times)/2].Milliseconds()
	k.result.Figures[of+"_p99_ms"] = times[len(times)*99/100].Milliseconds()
}
