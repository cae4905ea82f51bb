//go:build controlplane

package provisioner

import (
	"fmt"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// storm creates many claims at once. Partway through, the active node loses its lease without being stopped, and the
// next node starts shortly afterwards.
func (k *testCase) storm() {
	const (
		claims = 500
		gap    = time.Second
	)

	require.NoError(k, k.AwaitNoVolumes(k.ctx))

	begin, before := time.Now(), k.n1.counts.Provisioned.Load()

	storm, err := k.StartStorm(k.ctx, claims, func(name string) *corev1.PersistentVolumeClaim { return k.newClaim(name, "moosefs") })
	require.NoError(k, err)

	await(k.ctx, k.T, "a third of the claims are provisioned", func() error {
		if done := k.n1.counts.Provisioned.Load() - before; done < claims/3 {
			return fmt.Errorf("%d are provisioned", done)
		}

		return nil
	})

	k.n1.lease.Store(false)
	require.NoError(k, storm.AwaitCreated())

	// Let the requests finish that were in flight when the lease was revoked.
	time.Sleep(gap)

	byFirst := k.n1.counts.Provisioned.Load() - before

	n2 := startNode(k.T, k.volumes, k.kubeconfig, "n2", 2)
	took, err := storm.AwaitBound(k.ctx, claims)
	require.NoError(k, err)

	k.result.Figures["all_bound_ms"] = time.Since(begin).Milliseconds()

	k.n1.shutdown()
	require.Equal(k, byFirst, k.n1.counts.Provisioned.Load()-before, "n1 kept provisioning without the lease")

	require.LessOrEqual(k, byFirst+n2.counts.Provisioned.Load(), uint64(claims))

	k.result.Figures["claims"], k.result.Figures["gap_ms"] = claims, gap.Milliseconds()
	k.result.Figures["by_first"], k.result.Figures["by_second"] = byFirst, n2.counts.Provisioned.Load()
	k.result.Figures["bound_p50_ms"], k.result.Figures["bound_p99_ms"] = percentile(took, 0.5), percentile(took, 0.99)

	k.checkNoDuplicates(n2, claims)
	k.deleteAllClaims(n2)
}

// checkNoDuplicates checks that claims, persistent volumes and volumes correspond one to one.
func (k *testCase) checkNoDuplicates(n *node, claims int) {
	handles, err := k.CheckOneVolumePerClaim(k.ctx, claims)
	require.NoError(k, err)

	volumes, err := n.store.List(k.ctx)
	require.NoError(k, err)
	require.Len(k, volumes, claims)

	for _, v := range volumes {
		require.True(k, handles[v.Name+":"+v.ID], v.Name)
	}

	k.result.Figures["volumes"] = len(volumes)
}

// deleteAllClaims deletes all claims at once.
func (k *testCase) deleteAllClaims(n *node) {
	begin := time.Now()

	require.NoError(k, k.Admin.CoreV1().PersistentVolumeClaims(namespace).DeleteCollection(k.ctx, metav1.DeleteOptions{}, metav1.ListOptions{}))
	require.NoError(k, k.AwaitNoVolumes(k.ctx))

	k.result.Figures["all_deleted_ms"] = time.Since(begin).Milliseconds()

	volumes, err := n.store.List(k.ctx)
	require.NoError(k, err)
	require.Empty(k, volumes)
}
