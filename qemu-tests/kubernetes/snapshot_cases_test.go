//go:build vm

package kubernetes

import (
	"os"
	"time"

	corev1 "k8s.io/api/core/v1"

	"antler/services/kubernetes/csidriver"
)

// podSnapshot takes a snapshot of a volume that a pod has mounted.
func (k *testCase) podSnapshot() {
	k.ensureKubelets()

	crds := os.Getenv("ANTLER_CRDS")
	if crds == "" {
		k.fail("ANTLER_CRDS is not set: run `make test-kubernetes`")
		k.FailNow()
	}

	k.must(k.plane.InstallSnapshotCRDs(k.ctx, crds))
	k.must(k.plane.CreateSnapshotClass(k.ctx, "moosefs", csidriver.DriverName, "Delete"))

	pv := k.bindClaim(k.newClaim("source", "64Mi", corev1.ReadWriteMany))

	k.createPod("holds", "n3", "source", "echo one > /data/f && sync && exec sleep 3600", nil)
	k.awaitRunning("holds")
	k.runPod("waits", "n2", "source", "until [ -s /data/f ] ; do sleep 0.2; done")

	begin := time.Now()

	k.must(k.plane.CreateSnapshot(k.ctx, "monday", "moosefs", "source"))

	_, err := k.plane.AwaitSnapshot(k.ctx, "monday")
	k.must(err)

	k.result.Figures["ready_ms"] = time.Since(begin).Milliseconds()

	k.runPod("changes", "n2", "source", "echo two > /data/f && sync")

	group := "snapshot.storage.k8s.io"
	claim := k.newClaim("restored", "64Mi", corev1.ReadWriteOnce)
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{APIGroup: &group, Kind: "VolumeSnapshot", Name: "monday"}
	begin = time.Now()
	restored := k.bindClaim(claim)
	k.result.Figures["restored_ms"] = time.Since(begin).Milliseconds()

	if output := k.runPod("reads", "n2", "restored", "cat /data/f"); output != "one\n" {
		k.fail("the restored volume contains %q", output)
	}

	k.must(k.plane.RemoveSnapshot(k.ctx, "monday"))
	k.deletePods("holds")
	k.deleteClaim("restored", restored)
	k.deleteClaim("source", pv)
}
