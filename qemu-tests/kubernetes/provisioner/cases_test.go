//go:build controlplane

package provisioner

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"antler/qemu-tests/lab/controlplane"
	"antler/services/kubernetes/csidriver"
	"antler/services/volume"
)

func (k *testCase) bindSequentially() {
	const claims = 20

	var took []time.Duration

	for i := range claims {
		name := fmt.Sprintf("one-%d", i)
		begin := time.Now()

		k.createClaim(k.newClaim(name, "moosefs"))

		_, pv := k.awaitBound(name)
		took = append(took, time.Since(begin))

		v, err := k.volumeOf(pv)
		require.NoError(k, err)
		require.EqualValues(k, 1<<30, v.Size)
		require.Equal(k, pv.Name, v.Name)
		require.Equal(k, volume.Claim{Namespace: namespace, Name: name}, v.Claim())
	}

	k.result.Figures["bound_p50_ms"], k.result.Figures["bound_p99_ms"] = percentile(took, 0.5), percentile(took, 0.99)

	for i := range claims {
		k.deleteClaim(fmt.Sprintf("one-%d", i))
	}
}

func (k *testCase) deleteAndArchive() {
	k.createClaim(k.newClaim("deleted", "moosefs"))

	_, pv := k.awaitBound("deleted")
	k.deleteClaim("deleted")
	k.awaitNoVolume(pv.Name)

	_, err := k.volumeOf(pv)
	require.ErrorIs(k, err, volume.ErrNotFound)

	back, err := k.n1.store.Undelete(k.ctx, pv.Name, "")
	require.NoError(k, err, "the volume must be in the archive")
	require.Equal(k, pv.Spec.CSI.VolumeHandle, csidriver.Handle{Name: back.Name, ID: back.ID}.String())

	_, err = k.n1.store.DeleteDetached(k.ctx, back.Name, back.ID, time.Hour)
	require.NoError(k, err)
}

func (k *testCase) retain() {
	k.createClaim(k.newClaim("retained", "moosefs-retain"))

	_, pv := k.awaitBound("retained")
	k.deleteClaim("retained")
	await(k.ctx, k.T, "the persistent volume is released", func() error { return k.CheckVolumeReleased(k.ctx, pv.Name) })

	// Create and delete a second claim, to show that no deletion is pending.
	k.createClaim(k.newClaim("after", "moosefs"))

	_, other := k.awaitBound("after")
	k.deleteClaim("after")
	k.awaitNoVolume(other.Name)

	_, err := k.volumeOf(pv)
	require.NoError(k, err, "the volume must be retained")

	require.NoError(k, k.SetReclaimDelete(k.ctx, pv.Name))
	k.awaitNoVolume(pv.Name)

	_, err = k.volumeOf(pv)
	require.ErrorIs(k, err, volume.ErrNotFound)
}

func (k *testCase) invalidParameters() {
	class := k.createClass("wrong", func(c *storagev1.StorageClass) {
		c.Parameters = map[string]string{"copies": "12", "size": "1"}
	})

	k.createClaim(k.newClaim("wrong", class))
	k.awaitEvent("wrong", "ProvisioningFailed", "parameters.copies", "12", "parameters.size")

	block := corev1.PersistentVolumeBlock
	claim := k.newClaim("block", "moosefs")
	claim.Spec.VolumeMode = &block
	k.createClaim(claim)
	k.awaitEvent("block", "ProvisioningFailed", "Filesystem")

	// Each attempt updates the claim. That update must not trigger another attempt.
	failed := k.n1.counts.Failed.Load()
	k.result.Figures["failed_attempts"] = failed
	require.Less(k, failed, uint64(20))

	k.deleteClaim("wrong")
	k.deleteClaim("block")
}

func (k *testCase) expand() {
	k.createClaim(k.newClaim("grows", "moosefs"))
	k.awaitBound("grows")

	begin := time.Now()

	require.NoError(k, k.patchClaim("grows", `{"spec":{"resources":{"requests":{"storage":"3Gi"}}}}`))
	await(k.ctx, k.T, "the claim has the requested size", func() error {
		claim := k.getClaim("grows")
		if want := resource.MustParse("3Gi"); !want.Equal(*claim.Status.Capacity.Storage()) || len(claim.Status.Conditions) > 0 {
			return fmt.Errorf("the capacity is %s, conditions %v", claim.Status.Capacity.Storage(), claim.Status.Conditions)
		}

		return nil
	})

	k.result.Figures["expanded_ms"] = time.Since(begin).Milliseconds()

	claim, pv := k.awaitBound("grows")
	require.Empty(k, claim.Status.AllocatedResourceStatuses)
	require.EqualValues(k, 3<<30, pv.Spec.Capacity.Storage().Value())

	v, err := k.volumeOf(pv)
	require.NoError(k, err)
	require.EqualValues(k, 3<<30, v.Size)

	dir, err := os.Open(k.dataDir(pv))
	require.NoError(k, err)

	defer dir.Close()

	quota, err := fakeTools{}.Quotas(k.ctx, []*os.File{dir})
	require.NoError(k, err)
	require.EqualValues(k, 3<<30, quota[0].Limit)

	require.Error(k, k.patchClaim("grows", `{"spec":{"resources":{"requests":{"storage":"1Gi"}}}}`), "a claim must not shrink")
	k.awaitEvent("grows", "VolumeResizeSuccessful")
	k.deleteClaim("grows")
}

func (k *testCase) firstConsumer() {
	class := k.createClass("late", func(c *storagev1.StorageClass) {
		mode := storagev1.VolumeBindingWaitForFirstConsumer
		c.VolumeBindingMode = &mode
	})

	for name, labels := range map[string]map[string]string{"n1": {csidriver.TopologyKey: clusterID}, "x1": nil} {
		_, err := k.Admin.CoreV1().Nodes().Create(k.ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}, metav1.CreateOptions{})
		require.NoError(k, err)
	}

	k.createClaim(k.newClaim("late", class))
	choose := func(node string) {
		require.NoError(k, k.patchClaim("late", `{"metadata":{"annotations":{"volume.kubernetes.io/selected-node":"`+node+`"}}}`))
	}

	// Select the node as the scheduler would for a pod. This case creates none.
	choose("x1")
	k.awaitEvent("late", "ProvisioningFailed", "x1", csidriver.TopologyKey)
	require.NotContains(k, k.getClaim("late").Annotations, "volume.kubernetes.io/selected-node")
	require.Empty(k, k.getClaim("late").Spec.VolumeName)

	choose("n1")

	_, pv := k.awaitBound("late")
	terms := pv.Spec.NodeAffinity.Required.NodeSelectorTerms
	require.Equal(k, []string{clusterID}, terms[0].MatchExpressions[0].Values)
	k.deleteClaim("late")
}

func (k *testCase) clone() {
	k.createClaim(k.newClaim("original", "moosefs"))

	_, from := k.awaitBound("original")
	require.NoError(k, os.WriteFile(filepath.Join(k.dataDir(from), "f"), []byte("content"), 0o600))

	claim := k.newClaim("copy", "moosefs")
	claim.Spec.DataSource = &corev1.TypedLocalObjectReference{Kind: "PersistentVolumeClaim", Name: "original"}
	k.createClaim(claim)

	_, to := k.awaitBound("copy")
	content, err := os.ReadFile(filepath.Join(k.dataDir(to), "f"))
	require.NoError(k, err)
	require.Equal(k, "content", string(content))

	small := k.newClaim("small", "moosefs")
	small.Spec.DataSource, small.Spec.Resources.Requests = claim.Spec.DataSource, controlplane.StorageRequest("512Mi")
	k.createClaim(small)
	k.awaitEvent("small", "ProvisioningFailed", strconv.Itoa(1<<30), strconv.Itoa(512<<20))

	for _, name := range []string{"small", "copy", "original"} {
		k.deleteClaim(name)
	}
}

// lateKubeconfig starts a second node with separate volumes, and checks the connection state that it reports.
func (k *testCase) lateKubeconfig() {
	path := filepath.Join(k.TempDir(), "kubeconfig")
	n := startNode(k.T, k.TempDir(), path, "n9", 1)

	awaitError := func(want string) {
		await(k.ctx, k.T, "the connection error contains "+want, func() error {
			if c := n.instance.Connection(); c.Working || c.Err == nil || !containsText(c.Err, want) {
				return fmt.Errorf("connection error: %w", c.Err)
			}

			return nil
		})
	}

	awaitError("antlerctl kubeconfig set")
	require.NoError(k, os.WriteFile(path, []byte("nonsense"), 0o600))
	awaitError("error loading config file") // client-go's message

	wrong, err := k.Kubeconfig("nobody", "a-wrong-token", controlplane.Host)
	require.NoError(k, err)
	require.NoError(k, os.WriteFile(path, wrong, 0o600))
	awaitError("Unauthorized")

	valid, err := os.ReadFile(k.kubeconfig)
	require.NoError(k, err)

	// The second node must not provision the claims of the other cases.
	n.lease.Store(false)
	require.NoError(k, os.WriteFile(path, valid, 0o600))
	await(k.ctx, k.T, "the connection works", func() error {
		if c := n.instance.Connection(); !c.Working || c.Err != nil {
			return fmt.Errorf("connection error: %w", c.Err)
		}

		return nil
	})
	n.shutdown()
}

// apiServerRestarted checks that antlerd reports the outage, and that it provisions a claim created right after the
// restart.
func (k *testCase) apiServerRestarted() {
	k.StopAPI()

	begin := time.Now()

	await(k.ctx, k.T, "the provisioner reports a connection error", func() error {
		if c := k.n1.instance.Connection(); c.Err == nil {
			return errNotYet
		}

		return nil
	})
	require.NoError(k, k.StartAPI())
	require.NoError(k, k.AwaitReady(k.ctx))

	k.result.Figures["away_ms"] = time.Since(begin).Milliseconds()
	begin = time.Now()

	k.createClaim(k.newClaim("after-restart", "moosefs"))
	k.awaitBound("after-restart")

	k.result.Figures["bound_ms"] = time.Since(begin).Milliseconds()

	await(k.ctx, k.T, "the connection works", func() error {
		if c := k.n1.instance.Connection(); c.Err != nil || !c.Working {
			return fmt.Errorf("connection error: %w", c.Err)
		}

		return nil
	})
	k.deleteClaim("after-restart")
}
