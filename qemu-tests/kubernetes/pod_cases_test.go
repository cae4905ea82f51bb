//go:build vm

package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/controlplane"
	"antler/qemu-tests/lab/history"
	"antler/services/kubernetes/csidriver"
	"antler/services/volume"
)

// podMoves runs two pods on different nodes that compete for a ReadWriteOnce volume.
func (k *testCase) podMoves() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("moves", "64Mi", corev1.ReadWriteOnce))
	begin := time.Now()

	k.createPod("first", "n3", "moves", "echo written on n3 > /data/f && sync && exec sleep 3600", nil)
	k.awaitRunning("first")

	k.result.Figures["pod_runs_ms"] = time.Since(begin).Milliseconds()

	k.startPod("second", "n2", "moves", "cat /data/f")
	k.await("the second pod's FailedMount event names the attached node", func() error {
		if output := k.eventsOf("second"); !strings.Contains(output, "FailedMount") || !strings.Contains(output, "n3") {
			return fmt.Errorf("the events are%s", output)
		}

		return nil
	})

	begin = time.Now()

	k.deletePods("first")

	if output := k.awaitOutput("second"); output != "written on n3\n" {
		k.fail("the moved pod read %q", output)
	}

	k.result.Figures["moved_ms"] = time.Since(begin).Milliseconds()

	k.deletePods("second")
	k.deleteClaim("moves", pv)
	k.checkNoMounts()
}

// podOwnMount tests a per-volume mount through kubelet.
func (k *testCase) podOwnMount() {
	k.ensureKubelets()
	k.createOwnClass()

	pv := k.bindClaim(controlplane.NewClaim("own", ownClass, "64Mi", corev1.ReadWriteOnce))

	for _, node := range []string{"n3", "n2"} {
		k.startPod("of-"+node, node, "own", "df -P /data | awk 'NR==2 {print $2}'")

		if output := k.awaitOutput("of-" + node); output != "65536\n" {
			k.fail("df on %s reports %q KiB", node, output)
		}

		k.deletePods("of-" + node)
	}

	k.deleteClaim("own", pv)
	k.checkNoOwnMounts()
	k.checkNoMounts()
}

// podsShare runs two pods that exit only if they run concurrently and each sees the other's file.
func (k *testCase) podsShare() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("shared", "64Mi", corev1.ReadWriteMany))
	script := "echo from %[1]s > /data/%[1]s && sync\nuntil [ -s /data/%[2]s ] ; do sleep 0.2; done\ncat /data/%[2]s; touch /data/%[1]s-saw\n" +
		"until [ -e /data/%[2]s-saw ] ; do sleep 0.2; done"

	k.startPod("left", "n2", "shared", fmt.Sprintf(script, "n2", "n3"))
	k.startPod("right", "n3", "shared", fmt.Sprintf(script, "n3", "n2"))

	if left, right := k.awaitOutput("left"), k.awaitOutput("right"); left != "from n3\n" || right != "from n2\n" {
		k.fail("n2 saw %q, n3 saw %q", left, right)
	}

	k.deletePods("left", "right")
	k.deleteClaim("shared", pv)
}

// podGroup runs a non-root pod with an fsGroup on a volume whose files belong to root.
func (k *testCase) podGroup() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("grouped", "64Mi", corev1.ReadWriteOnce))
	k.runPod("root", "n3", "grouped", "umask 077; mkdir /data/d && echo by root > /data/d/f && sync")

	user, group := int64(1000), int64(2000)
	script := "exec > /dev/termination-log 2>&1\ncat /data/d/f && echo more >> /data/d/f && echo mine > /data/d/g && sync && stat -c '%u %g' /data/d/g"
	k.createPod("member", "n3", "grouped", script, nil, func(spec *corev1.PodSpec) {
		spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: &user, RunAsGroup: &user, FSGroup: &group}
	})

	if output := k.awaitOutput("member"); output != "by root\n1000 2000\n" {
		k.fail("the pod printed %q", output)
	}

	k.deletePods("member")
	k.deleteClaim("grouped", pv)
}

// podQuota fills a volume. The same pod continues after the volume is expanded.
func (k *testCase) podQuota() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("full", "32Mi", corev1.ReadWriteOnce))
	write := "dd if=/dev/zero of=/data/big bs=1M count=48 conv=fsync"

	k.startPod("fills", "n3", "full", write+" && exit 7\ntouch /dev/shm/full\nuntil "+write+" 2> /dev/null; do sleep 1; done\necho went on; ls /dev/shm")
	k.awaitRunning("fills")
	k.await("the pod gets a quota error", func() error {
		// Read the pod's termination log, from which kubelet takes the termination message.
		if output := k.run("cat /var/lib/kubelet/pods/*/containers/main/* 2> /dev/null; true"); !strings.Contains(output, "quota exceeded") {
			return fmt.Errorf("the pod printed %q", output)
		}

		return nil
	})

	begin := time.Now()

	k.resize("full", "96Mi")

	k.result.Figures["expanded_ms"] = time.Since(begin).Milliseconds()

	if output := k.awaitOutput("fills"); !strings.Contains(output, "quota exceeded") || !strings.Contains(output, "went on") {
		k.fail("the pod printed %q", output)
	}

	k.deletePods("fills")
	k.deleteClaim("full", pv)
}

// podUndelete deletes a claim, undeletes its volume, and binds that to a new claim through a static persistent volume.
func (k *testCase) podUndelete() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("deleted", "64Mi", corev1.ReadWriteMany))
	k.runPod("writes", "n3", "deleted", "echo precious > /data/f && sync")
	k.deleteClaim("deleted", pv)

	if k.volumeExists(volumeName(pv)) {
		k.fail("the volume of the deleted claim still exists")
	}

	conn, err := k.cluster.Dial(k.active)
	k.must(err)
	k.Cleanup(func() { conn.Close() })

	_, err = antlerv1.NewVolumeServiceClient(conn).Undelete(k.ctx, &antlerv1.VolumeServiceUndeleteRequest{Name: volumeName(pv)})
	k.must(err)

	if output := k.runOnStaticVolume("undeleted", pv.Spec.CSI.VolumeHandle, nil, "cat /data/f"); output != "precious\n" {
		k.fail("the undeleted volume contains %q", output)
	}

	k.driver(k.active).remove(pv.Spec.CSI.VolumeHandle)

	// Use a plain directory in place.
	at := lab.MountPath + "/exports/data"
	k.run("mkdir -p %s && echo exported > %s/f && sync", at, at)

	if output := k.runOnStaticVolume("exported", "exported", map[string]string{"path": "/exports/data"}, "cat /data/f && echo more > /data/g && sync"); output != "exported\n" {
		k.fail("the directory contains %q", output)
	}

	// Use the same directory as a hostPath, without a claim or CSI.
	hostPath, anyPath := &corev1.HostPathVolumeSource{Path: at}, corev1.HostPathUnset
	hostPath.Type = &anyPath

	k.createPod("host-path", "n2", "", "exec > /dev/termination-log 2>&1\ncat /data/f", nil, func(spec *corev1.PodSpec) {
		spec.Volumes[0].VolumeSource = corev1.VolumeSource{HostPath: hostPath}
	})

	if output := k.awaitOutput("host-path"); output != "exported\n" {
		k.fail("the directory contains %q as a hostPath", output)
	}

	k.deletePods("host-path")

	if output := k.run("cat %s/f %s/g; rm -r %s/exports", at, at, lab.MountPath); !strings.Contains(output, "more") {
		k.fail("the directory contains %q after its persistent volume was deleted", output)
	}

	k.must(k.plane.AwaitNoVolumes(k.ctx))
}

// runOnStaticVolume creates a static persistent volume, runs a script in a pod that mounts it, and returns the output.
func (k *testCase) runOnStaticVolume(name, handle string, attributes map[string]string, script string) string {
	k.Helper()

	claim, none := k.newClaim(name, "64Mi", corev1.ReadWriteMany), ""
	claim.Spec.StorageClassName, claim.Spec.VolumeName = &none, name

	volumes := k.plane.Admin.CoreV1().PersistentVolumes()

	_, err := volumes.Create(k.ctx, &corev1.PersistentVolume{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: corev1.PersistentVolumeSpec{
			Capacity: claim.Spec.Resources.Requests, AccessModes: claim.Spec.AccessModes, PersistentVolumeReclaimPolicy: corev1.PersistentVolumeReclaimRetain,
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{
				Driver: csidriver.DriverName, VolumeHandle: handle, VolumeAttributes: attributes,
			}},
		},
	}, metav1.CreateOptions{})
	k.must(err)
	k.bindClaim(claim)

	output := k.runPod("reads-"+name, "n2", name, script)

	k.must(k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace).Delete(k.ctx, name, metav1.DeleteOptions{}))
	k.must(volumes.Delete(k.ctx, name, metav1.DeleteOptions{}))

	return output
}

// startWriter starts a pod that runs the workload on a volume, and follows the workload's results.
func (k *testCase) startWriter(name, claim string, pv *corev1.PersistentVolume) *lab.Workload {
	k.Helper()

	workload := k.podNode.FollowWorkload(lab.MountPath + volume.PathOf(volumeName(pv)) + "/files")

	// The pod needs access to the machine's device for the port to the host.
	privileged := true

	k.createPod(name, k.podNode.Name, claim, fmt.Sprintf("mkdir -p /data/files && exec /agent work /data/files %d 2 1s", k.cluster.Seed),
		&corev1.SecurityContext{Privileged: &privileged})
	k.awaitRunning(name)
	k.must(workload.AwaitAcknowledged(k.ctx, time.Time{}, 50))

	return workload
}

// stopWriter checks that the pod was never restarted, deletes it, and verifies its acknowledged operations.
func (k *testCase) stopWriter(name string, workload *lab.Workload, faults ...history.Window) {
	k.Helper()

	pod, err := k.plane.Admin.CoreV1().Pods(namespace).Get(k.ctx, name, metav1.GetOptions{})
	k.must(err)

	if pod.Status.Phase != corev1.PodRunning || pod.Status.ContainerStatuses[0].RestartCount != 0 {
		k.fail("the pod is %s and was restarted %d times", pod.Status.Phase, pod.Status.ContainerStatuses[0].RestartCount)
	}

	k.deletePods(name)
	k.must(workload.AwaitStopped(k.ctx))
	k.checkWorkload(workload, faults...)
}

// podAntlerdRestarted is antlerdRestarted with a real pod. A new pod shows that kubelet has registered the driver
// again.
func (k *testCase) podAntlerdRestarted() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("restart", "512Mi", corev1.ReadWriteMany))
	workload := k.startWriter("writer", "restart", pv)

	k.run("systemctl restart antlerd")
	k.must(workload.AwaitAcknowledged(k.ctx, time.Now(), 50))

	killed := time.Now()
	k.run("kill -KILL $(pidof antlerd)")
	k.must(workload.AwaitAcknowledged(k.ctx, killed, 50))

	_, err := k.cluster.AwaitServing(k.ctx, "")
	k.must(err)

	back := time.Now()

	k.runPod("after", k.podNode.Name, "restart", "ls /data")

	k.stopWriter("writer", workload, history.Window{From: killed, To: back})
	k.deleteClaim("restart", pv)
	k.checkNoMounts()
}

// podPowerCut cuts the active node's power under a writing pod.
func (k *testCase) podPowerCut() {
	k.ensureKubelets()

	pv := k.bindClaim(k.newClaim("cut", "512Mi", corev1.ReadWriteMany))
	workload := k.startWriter("writer", "cut", pv)

	cut := k.cluster.PowerCut(k.active)

	// This claim is created while there is no active node.
	meanwhile := k.bindClaim(k.newClaim("meanwhile", "64Mi", corev1.ReadWriteMany))
	k.result.Figures["claimed_meanwhile_ms"] = time.Since(cut).Milliseconds()

	k.must(workload.AwaitAcknowledged(k.ctx, cut, 50))

	gap, _ := history.LongestGap(workload.Ops())
	k.result.Figures["gap_ms"] = gap.Milliseconds()
	k.result.Figures["longest_op_ms"] = history.LongestOp(workload.Ops()).Milliseconds()
	k.cluster.Logf("the pod's longest gap: %.1f s", gap.Seconds())

	next, err := k.cluster.AwaitServing(k.ctx, k.active.Name)
	k.must(err)

	back := time.Now()

	k.must(k.cluster.PowerOn(k.ctx, k.active))

	k.stopWriter("writer", workload, history.Window{From: cut, To: back})

	k.active = next
	k.deleteClaim("cut", pv)
	k.deleteClaim("meanwhile", meanwhile)
	k.checkNoMounts()
}

// volumeName returns the name of the Antler volume behind a persistent volume.
func volumeName(pv *corev1.PersistentVolume) string {
	name, _, _ := strings.Cut(pv.Spec.CSI.VolumeHandle, ":")

	return name
}

// volumeExists reports whether a volume with the name exists outside the archive.
func (k *testCase) volumeExists(name string) bool {
	k.Helper()

	d := k.driver(k.active)

	all, err := retry(k.ctx, func(ctx context.Context) (*csi.ListVolumesResponse, error) {
		return d.ListVolumes(ctx, &csi.ListVolumesRequest{})
	})
	k.must(err)

	for _, entry := range all.GetEntries() {
		if strings.HasPrefix(entry.GetVolume().GetVolumeId(), name+":") {
			return true
		}
	}

	return false
}
