//go:build vm

package kubernetes

import (
	"os"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"antler/services/kubernetes/csidriver"
)

// podSnapshot takes a snapshot of a volume that a pod has mounted.
func (k *testCase) podSnapshot() {
	k.ensureKubelets()
	k.enableSnapshots()

	pv := k.bindClaim(k.newClaim("source", "64Mi", corev1.ReadWriteMany))

	k.createPod("holds", "n3", "source", "echo one > /data/f && sync && exec sleep 3600", nil)
	k.awaitRunning("holds")
	k.runPod("waits", "n2", "source", "until [ -s /data/f ] ; do sleep 0.2; done")

	k.takeSnapshot()
	k.runPod("changes", "n2", "source", "echo two > /data/f && sync")

	restored := k.restoreSnapshot()

	if output := k.runPod("reads", "n2", "restored", "cat /data/f"); output != "one\n" {
		k.fail("the restored volume contains %q", output)
	}

	k.must(k.plane.RemoveSnapshot(k.ctx, "monday"))
	k.deletePods("holds")
	k.deleteClaim("restored", restored)
	k.deleteClaim("source", pv)
}

// claimSnapshot takes a snapshot on one active node, and restores it on the next.
func (k *testCase) claimSnapshot() {
	k.enableSnapshots()

	pv := k.bindClaim(k.newClaim("source", "64Mi", corev1.ReadWriteMany))

	k.run("echo one > %s/f && sync %[1]s/f", dataPath(pv))
	k.takeSnapshot()
	k.run("echo two > %s/f && sync %[1]s/f", dataPath(pv))

	k.cluster.PowerCut(k.active)

	restored := k.restoreSnapshot()

	// The console also shows the events of the failover.
	if output := k.run("echo content: $(cat %s/f %s/f)", dataPath(restored), dataPath(pv)); !strings.Contains(output, "content: one two\n") {
		k.fail("the restored volume and its source contain %q", output)
	}

	k.must(k.cluster.PowerOn(k.ctx, k.active))
	k.must(k.awaitRecovered(k.ctx))

	k.must(k.plane.RemoveSnapshot(k.ctx, "monday"))
	k.deleteClaim("restored", restored)
	k.deleteClaim("source", pv)
}

// enableSnapshots installs the definitions of VolumeSnapshots and a class, unless an earlier case has.
func (k *testCase) enableSnapshots() {
	if k.snapshotsEnabled {
		return
	}

	crds := os.Getenv("ANTLER_CRDS")
	if crds == "" {
		k.fail("ANTLER_CRDS is not set: run `make test-kubernetes`")
		k.FailNow()
	}

	k.must(k.plane.InstallSnapshotCRDs(k.ctx, crds))
	k.must(k.plane.CreateSnapshotClass(k.ctx, "moosefs", csidriver.DriverName, "Delete"))

	k.snapshotsEnabled = true
}

// takeSnapshot creates the VolumeSnapshot "monday" of the claim "source", and waits until it is ready.
func (k *testCase) takeSnapshot() {
	begin := time.Now()

	k.must(k.plane.CreateSnapshot(k.ctx, "monday", "moosefs", "source"))

	_, err := k.plane.AwaitSnapshot(k.ctx, "monday")
	k.must(err)

	k.result.Figures["ready_ms"] = time.Since(begin).Milliseconds()
}

// restoreSnapshot binds the claim "restored" to a copy of that snapshot.
func (k *testCase) restoreSnapshot() *corev1.PersistentVolume {
	group := "snapshot.storage.k8s.io"
	claim := k.newClaim("restored", "64Mi", corev1.ReadWriteOnce)
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: "VolumeSnapshot", Name: "monday"}
	begin := time.Now()
	restored := k.bindClaim(claim)
	k.result.Figures["restored_ms"] = time.Since(begin).Milliseconds()

	return restored
}
