//go:build vm

package failover

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/qemu-tests/lab"
	"antler/services/kubernetes/csidriver"
)

func TestOperationsMountHeals(t *testing.T) {
	parallelIfNative(t)

	s := beginAlone(t, lab.Options{Kubernetes: config.Kubernetes{Enabled: true}},
		"a dead and a hung mfsmount are reported and restarted, their pods are reported, and a new pod finds the data")
	m := s.cluster.Machine("n2")
	shared, own := s.stagePodVolume(m, "shared"), s.stagePodVolume(m, "volume")

	s.inject(m, fmt.Sprintf("echo kept >%s/f && echo kept >%s/f", shared.publish("a"), own.publish("b")))
	s.eventually(func() error {
		if err := s.cli().RunJSON(s.ctx, new(any), "node", "shutdown", "--all"); lab.ErrorReason(err) != "NODE_NEEDED" {
			return fmt.Errorf("pods with volumes must prevent a shutdown of the cluster: %w", err)
		}

		return nil
	})

	s.inject(m, "kill -KILL $(cat /sys/fs/cgroup/antler/mfsvolume-*/cgroup.procs)")
	s.must(s.cluster.AwaitProblem(s.ctx, "MOUNT_RESTARTED", m.Name))
	s.awaitStalePods(m, "b")

	hung := s.inject(m, "kill -STOP $(cat /sys/fs/cgroup/antler/mfsmount/cgroup.procs)")
	s.must(s.cluster.AwaitProblem(s.ctx, "MOUNT_HUNG", m.Name))
	s.result.Figures["hang_reported_ms"] = time.Since(hung).Milliseconds()
	s.awaitStalePods(m, "a", "b")
	s.result.Figures["hang_restarted_ms"] = time.Since(hung).Milliseconds()
	s.expectEvent("mount.killed")
	s.cluster.Logf("%s", s.expectOutput("StaleMount", "status"))

	// Kubelet does not stage a volume again if the new pod arrives before the old one has left.
	s.expectAnswer(m, "cat "+shared.publish("c")+"/f", "kept")
	s.expectAnswer(m, "cat "+own.publish("d")+"/f", "kept")
	shared.unpublish("a")
	own.unpublish("b")
	s.awaitStalePods(m)

	s.awaitHealthy()
	s.checkNoLoss()
}

func TestOperationsMountWaitsForMaster(t *testing.T) {
	s := begin(t, "no mount is restarted while the master is paused or unreachable")

	s.cut(s.active, s.third, s.otherReplica())
	s.cut(s.third, s.otherReplica())
	// A hung mount would be restarted within this time.
	s.expectOutage(40 * time.Second)

	s.cluster.Switch.HealAll()
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))
	s.awaitHealthy()
	s.expectNoEvent("mount.killed")
	s.expectNoEvent("mount.restarted")
	s.checkNoLoss()
}

func (s *scenario) awaitStalePods(m *lab.Machine, uids ...string) {
	s.Helper()
	s.must(s.cluster.AwaitStatus(s.ctx, fmt.Sprint("the stale pods ", uids), func(status *antlerv1.ClusterStatus) bool {
		return slices.Equal(lab.NodeStatus(status, m.Name).GetStalePods(), uids) && lab.HasProblem(status, "PODS_STALE", m.Name) == (len(uids) > 0)
	}))
}

// podVolume is a staged volume. It calls the CSI driver as kubelet does.
type podVolume struct {
	s       *scenario
	machine *lab.Machine
	node    csi.NodeClient
	staged  *csi.NodeStageVolumeRequest
}

func (s *scenario) stagePodVolume(m *lab.Machine, mountMode string) podVolume {
	conn, err := s.cluster.Dial(m)
	s.must(err)
	s.Cleanup(func() { _ = conn.Close() })

	capability := &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER},
	}

	created, err := csi.NewControllerClient(conn).CreateVolume(s.ctx, &csi.CreateVolumeRequest{
		Name: "pv-" + mountMode, VolumeCapabilities: []*csi.VolumeCapability{capability},
		CapacityRange: &csi.CapacityRange{RequiredBytes: 64 << 20}, Parameters: map[string]string{"mountMode": mountMode},
	})
	s.must(err)

	v := podVolume{s, m, csi.NewNodeClient(conn), &csi.NodeStageVolumeRequest{
		VolumeId: created.GetVolume().GetVolumeId(), VolumeContext: created.GetVolume().GetVolumeContext(), VolumeCapability: capability,
		StagingTargetPath: path.Join(config.DefaultKubeletDir, "staging", mountMode),
	}}

	s.inject(m, "mkdir -p "+v.staged.GetStagingTargetPath())
	s.eventually(func() error {
		_, err := v.node.NodeStageVolume(s.ctx, v.staged)

		return err
	})

	return v
}

func podTargetPath(uid string) string {
	return path.Join(config.DefaultKubeletDir, "pods", uid, "volumes/kubernetes.io~csi/pv/mount")
}

// publish mounts the volume for a pod, and returns the path.
func (v podVolume) publish(uid string) string {
	target := podTargetPath(uid)

	v.s.inject(v.machine, fmt.Sprintf(`mkdir -p %[1]s && echo '{"driverName":%[2]q}' >%[1]s/vol_data.json`, path.Dir(target), csidriver.DriverName))
	v.s.eventually(func() error {
		_, err := v.node.NodePublishVolume(v.s.ctx, &csi.NodePublishVolumeRequest{
			VolumeId: v.staged.GetVolumeId(), VolumeContext: v.staged.GetVolumeContext(), VolumeCapability: v.staged.GetVolumeCapability(),
			StagingTargetPath: v.staged.GetStagingTargetPath(), TargetPath: target,
		})

		return err
	})

	return target
}

func (v podVolume) unpublish(uid string) {
	_, err := v.node.NodeUnpublishVolume(v.s.ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: v.staged.GetVolumeId(), TargetPath: podTargetPath(uid)})
	v.s.must(err)
}
