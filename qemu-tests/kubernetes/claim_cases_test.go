//go:build vm

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/qemu-tests/lab"
	"antler/services/volume"
)

// claims tests the claim operations that need no pod.
func (k *testCase) claims() {
	const single = 10

	var (
		times   []time.Duration
		created = map[string]*corev1.PersistentVolume{}
	)

	for i := range single {
		name := fmt.Sprintf("one-%d", i)
		begin := time.Now()
		created[name] = k.bindClaim(k.newClaim(name, "64Mi", corev1.ReadWriteMany))
		times = append(times, time.Since(begin))
	}

	k.recordPercentiles("bound", times)

	begin := time.Now()

	k.resize("one-0", "128Mi")

	k.result.Figures["expanded_ms"] = time.Since(begin).Milliseconds()

	k.checkClone(created)
	k.checkRetain()

	begin = time.Now()

	k.must(k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace).DeleteCollection(k.ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
	k.must(k.plane.AwaitNoVolumes(k.ctx))

	k.result.Figures["deleted_ms"] = time.Since(begin).Milliseconds()

	k.checkVolumes(nil)
}

// dataPath returns the path of a volume's data in the node-wide mount.
func dataPath(pv *corev1.PersistentVolume) string {
	return lab.MountPath + volume.PathOf(volumeName(pv))
}

// checkClone creates a claim with another claim as its data source.
func (k *testCase) checkClone(created map[string]*corev1.PersistentVolume) {
	k.run("echo original > %s/f && sync %[1]s/f", dataPath(created["one-1"]))

	claim := k.newClaim("clone", "64Mi", corev1.ReadWriteMany)
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{Kind: "PersistentVolumeClaim", Name: "one-1"}
	begin := time.Now()
	created["clone"] = k.bindClaim(claim)
	k.result.Figures["cloned_ms"] = time.Since(begin).Milliseconds()

	if output := k.run("cat %s/f", dataPath(created["clone"])); output != "original\n" {
		k.fail("the clone contains %q", output)
	}
}

// checkRetain deletes a claim whose volume is retained, and then deletes the volume by changing the reclaim policy.
func (k *testCase) checkRetain() {
	claim, class := k.newClaim("retained", "64Mi", corev1.ReadWriteMany), "moosefs-retain"
	claim.Spec.StorageClassName = &class
	pv := k.bindClaim(claim)

	k.must(k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace).Delete(k.ctx, "retained", metav1.DeleteOptions{}))
	k.await("the persistent volume is released", func() error { return k.plane.CheckVolumeReleased(k.ctx, pv.Name) })

	// Create and delete another claim, to show that no deletion is pending.
	k.deleteClaim("after", k.bindClaim(k.newClaim("after", "64Mi", corev1.ReadWriteMany)))

	if !k.volumeExists(volumeName(pv)) {
		k.fail("the retained volume was deleted")
	}

	k.must(k.plane.SetReclaimDelete(k.ctx, pv.Name))
	k.await("the persistent volume is deleted", func() error { return k.plane.CheckVolumeGone(k.ctx, pv.Name) })
}

// stormClaims returns the value of CLAIMS=, or 500.
func (k *testCase) stormClaims() int {
	k.Helper()

	output := os.Getenv("CLAIMS")
	if output == "" {
		return 500
	}

	claims, err := strconv.Atoi(output)
	if err != nil || claims < 3 {
		k.fail("invalid CLAIMS=%s: use a number of at least 3", output)
		k.FailNow()
	}

	return claims
}

// claimStorm cuts the active node's power while it provisions.
func (k *testCase) claimStorm() {
	claims := k.stormClaims()

	k.must(k.plane.AwaitNoVolumes(k.ctx))

	begin := time.Now()

	storm, err := k.plane.StartStorm(k.ctx, claims, func(name string) *corev1.PersistentVolumeClaim {
		return k.newClaim(name, "16Mi", corev1.ReadWriteMany)
	})
	k.must(err)
	k.must(storm.AwaitCreated())

	_, err = storm.AwaitBound(k.ctx, claims/3)
	k.must(err)

	cut := k.cluster.PowerCut(k.active)

	// Count after the power cut, so that the number is an upper bound.
	bound := storm.Bound()
	k.result.Figures["bound_at_cut"] = bound

	if bound == claims {
		k.fail("all %d claims were bound before the power cut, so it tested nothing", claims)
	}

	next, err := k.cluster.AwaitServing(k.ctx, k.active.Name)
	k.must(err)

	k.result.Figures["served_again_ms"] = time.Since(cut).Milliseconds()

	took, err := storm.AwaitBound(k.ctx, claims)
	k.must(err)

	k.result.Figures["claims"], k.result.Figures["all_bound_ms"] = claims, time.Since(begin).Milliseconds()
	k.recordPercentiles("bound", took)
	k.cluster.Logf("all %d claims are bound after %.0f s", claims, time.Since(begin).Seconds())

	handles, err := k.plane.CheckOneVolumePerClaim(k.ctx, claims)
	k.must(err)

	k.must(k.cluster.PowerOn(k.ctx, k.active))

	k.active = next
	k.checkVolumes(handles)

	begin = time.Now()

	k.must(k.plane.Admin.CoreV1().PersistentVolumeClaims(namespace).DeleteCollection(k.ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
	k.must(k.plane.AwaitNoVolumes(k.ctx))

	k.result.Figures["all_deleted_ms"] = time.Since(begin).Milliseconds()
}

// checkVolumes checks that the volumes on MooseFS are exactly those with the given handles.
func (k *testCase) checkVolumes(handles map[string]bool) {
	d := k.driver(k.active)

	all, err := retry(k.ctx, func(ctx context.Context) (*csi.ListVolumesResponse, error) {
		return d.ListVolumes(ctx, &csi.ListVolumesRequest{})
	})
	k.must(err)

	if len(all.GetEntries()) != len(handles) {
		k.fail("%d claims have %d volumes", len(handles), len(all.GetEntries()))
	}

	for _, entry := range all.GetEntries() {
		if id := entry.GetVolume().GetVolumeId(); !handles[id] {
			k.fail("volume %s belongs to no claim", id)
		}
	}
}
