//go:build vm

package kubernetes

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
)

// ownMounts is the number of per-volume mounts to test, which is the node's volume limit.
const ownMounts = maxVolumes

// sharedContainer and ownContainers are the cgroup names of the mfsmount containers.
const (
	sharedContainer = "mfsmount"
	ownContainers   = "mfsvolume-*"
)

// mountPerVolume tests volumes of a class with mountMode: volume.
func (k *testCase) mountPerVolume() {
	shared := k.driver(k.podNode)
	k.result.Figures["shared_mount_pss_kib"] = k.memoryWithVolume(shared)

	d := k.driver(k.podNode)
	d.class = map[string]string{"mountMode": "volume"}

	handle := d.create("own-0", 64*mib, nil)
	begin := time.Now()
	pod := d.mount(handle, "own-0")
	k.result.Figures["own_mount_ms"] = time.Since(begin).Milliseconds()

	if size := k.dfSize(pod); size != 64*mib {
		k.fail("df reports %d bytes for a 64 MiB volume", size)
	}

	_, err := d.ControllerExpandVolume(k.ctx, &csi.ControllerExpandVolumeRequest{VolumeId: handle, CapacityRange: &csi.CapacityRange{RequiredBytes: 512 * mib}})
	k.must(err)
	k.restartUnderWriter(d, handle, pod)

	// A volume cannot be unstaged while a pod uses it.
	staging, _ := podPaths("own-0")

	_, err = d.NodeUnstageVolume(k.ctx, &csi.NodeUnstageVolumeRequest{VolumeId: handle, StagingTargetPath: staging})
	if status.Code(err) != codes.FailedPrecondition {
		k.fail("unstaging a published volume must fail: %v", err)
	}

	k.run("rm -rf %s/files && echo still > %s/f", pod, pod)
	k.measureMounts(d, pod)

	d.unmount(handle, "own-0")
	d.remove(handle)
	k.checkNoOwnMounts()
	k.checkNoMounts()
	k.checkUnderlyingDir()
}

// checkUnderlyingDir inspects the directory under the node-wide mount, which a pod sees if it starts before MooseFS is
// mounted. The pod must not be able to write to the local disk there.
func (k *testCase) checkUnderlyingDir() {
	k.Helper()

	for what, command := range map[string]string{
		"not permitted": "mkdir -p /run/below && mount --bind " + constants.StateDir + " /run/below; touch /run/below/mnt/f 2>&1; umount /run/below",
		"tmpfs antler":  "grep ' " + constants.MountPath + " ro,' /proc/self/mountinfo",
	} {
		if output := k.run("%s", command); !strings.Contains(output, what) {
			k.fail("want %q under the node-wide mount, got %q", what, output)
		}
	}
}

// dfSize returns the file system size that df reports.
func (k *testCase) dfSize(path string) uint64 {
	k.Helper()

	output := strings.TrimSpace(k.run("df -B1 --output=size %s | tail -n 1", path))
	size, err := strconv.ParseUint(output, 10, 64)
	k.must(err)

	return size
}

// restartUnderWriter restarts antlerd on the node of a writing pod. The mfsmount process must stay the same, and the
// pod must get no error.
func (k *testCase) restartUnderWriter(d *driver, handle, pod string) {
	before := k.processes(ownContainers)
	workload := k.startWorkload(pod)

	k.run("systemctl restart antlerd")
	k.must(workload.AwaitAcknowledged(k.ctx, time.Now(), 50))

	_, err := retry(k.ctx, func(ctx context.Context) (*csi.NodeGetVolumeStatsResponse, error) {
		return d.NodeGetVolumeStats(ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: handle, VolumePath: pod})
	})
	k.must(err)

	// By now antlerd must have a mount spec for the adopted container. Without one, the container would be an orphan
	// that is stopped after a delay.
	conn, err := k.cluster.Dial(k.podNode)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	specs, err := antlerv1.NewNodeServiceClient(conn).GetResources(k.ctx, &antlerv1.GetResourcesRequest{Type: "mountspec"})
	k.must(err)

	if len(specs.GetResources()) != 1 {
		k.fail("antlerd has %d mount specs after its restart, want 1: %v", len(specs.GetResources()), specs)
	}

	k.must(workload.Stop(k.ctx))
	k.checkWorkload(workload)

	if after := k.processes(ownContainers); before == "" || after != before {
		k.fail("the volume's mfsmount process changed from %q to %q", before, after)
	}
}

// measureMounts creates per-volume mounts up to the node's volume limit, and measures the memory per mount.
func (k *testCase) measureMounts(d *driver, first string) {
	k.exercise(first)

	handles := map[string]string{}

	for i := 1; i < ownMounts; i++ {
		name := fmt.Sprintf("own-%d", i)
		handles[name] = d.create(name, 64*mib, nil)
		k.exercise(d.mount(handles[name], name))
	}

	total := k.memory(ownContainers)
	k.result.Figures["own_mounts"] = ownMounts
	k.result.Figures["own_mounts_pss_kib"] = total
	k.result.Figures["own_mount_pss_kib"] = total / ownMounts

	for name, handle := range handles {
		d.unmount(handle, name)
		d.remove(handle)
	}
}

// memoryWithVolume returns the memory of the node-wide mount with one volume in use.
func (k *testCase) memoryWithVolume(d *driver) uint64 {
	handle := d.create("shared", 64*mib, nil)
	k.exercise(d.mount(handle, "shared"))

	used := k.memory(sharedContainer)

	d.unmount(handle, "shared")
	d.remove(handle)

	return used
}

// exercise writes and reads a file, so that the mount allocates its buffers and connections.
func (k *testCase) exercise(pod string) {
	k.Helper()
	k.run("dd if=/dev/zero of=%s/exercise bs=1M count=32 conv=fsync && dd if=%s/exercise of=/dev/null bs=1M && rm %s/exercise", pod, pod, pod)
}

// processes returns the PIDs in the containers.
func (k *testCase) processes(containers string) string {
	k.Helper()

	return strings.Join(strings.Fields(k.run("cat /sys/fs/cgroup/antler/%s/cgroup.procs", containers)), " ")
}

// memory returns the total proportional set size of the containers' processes in KiB. Shared pages count once.
func (k *testCase) memory(containers string) uint64 {
	k.Helper()

	var sum uint64

	for pid := range strings.FieldsSeq(k.processes(containers)) {
		output := strings.Fields(k.run("grep ^Pss: /proc/%s/smaps_rollup", pid))
		if len(output) != 3 {
			k.fail("process %s has no proportional set size: %q", pid, output)

			continue
		}

		size, err := strconv.ParseUint(output[1], 10, 64)
		k.must(err)

		sum += size
	}

	return sum
}

// checkNoOwnMounts checks that the per-volume mounts left no mount, mount point, record, container or log.
func (k *testCase) checkNoOwnMounts() {
	k.Helper()

	for what, command := range map[string]string{
		"mounts":       "grep " + constants.VolumeMountDir + "/ /proc/self/mountinfo; true",
		"mount points": "ls -A " + constants.VolumeMountDir,
		"records":      "ls -A " + constants.VolumeMountRecords,
		"containers":   "ls -d /sys/fs/cgroup/antler/" + ownContainers + " " + constants.RunDir + "/containers/" + ownContainers + " 2>/dev/null; true",
		"logs":         "ls -d " + constants.RunDir + "/log/" + ownContainers + " 2>/dev/null; true",
	} {
		if left := strings.TrimSpace(k.run("%s", command)); left != "" {
			k.fail("leftover %s: %s", what, left)
		}
	}
}
