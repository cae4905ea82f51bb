package provisioner

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestClaimIsRecordedOnce(t *testing.T) {
	pv := newTestPV(newClaim(markBound), newStorageClass(nil), corev1.VolumeBound)
	fx := newFixture(pv)

	require.NoError(t, fx.syncVolume(t.Context(), pv))

	pv = &fx.volumes(t)[0]
	require.NoError(t, fx.syncVolume(t.Context(), pv))
	require.Equal(t, []string{"pvc-u1:id shop/db"}, fx.driver.claims)

	pv.Spec.ClaimRef.Name = "rebound"
	require.NoError(t, fx.syncVolume(t.Context(), pv))
	require.Equal(t, []string{"pvc-u1:id shop/db", "pvc-u1:id shop/rebound"}, fx.driver.claims)
}
