package csidriver

import (
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"antler/services/volume"
)

func TestClaimIsRecorded(t *testing.T) {
	fx := newFixture(t)
	parameters := map[string]string{paramNamespace: "shop", paramClaim: "db"}
	get := func(name string) volume.Volume {
		v, err := fx.controller.Volumes.Get(t.Context(), name)
		require.NoError(t, err)

		return v
	}

	handle := fx.create(t, "pvc-1", parameters)
	require.Equal(t, map[string]string{"csi/name": "pvc-1", "csi/claim-namespace": "shop", "csi/claim-name": "db"}, get("pvc-1").Labels)
	require.Equal(t, handle, fx.create(t, "pvc-1", nil))
	require.Equal(t, volume.Claim{Namespace: "shop", Name: "db"}, get("pvc-1").Claim())

	// Release 3c1fa3d stored no claim. Repeating its request returns the same volume.
	handle = fx.create(t, "pvc-2", nil)
	require.Equal(t, map[string]string{"csi/name": "pvc-2"}, get("pvc-2").Labels)
	require.Equal(t, handle, fx.create(t, "pvc-2", parameters))
	require.Equal(t, volume.Claim{Namespace: "shop", Name: "db"}, get("pvc-2").Claim())

	require.NoError(t, fx.controller.RecordClaim(t.Context(), handle, "shop", "rebound"))
	requireCode(t, codes.InvalidArgument, fx.controller.RecordClaim(t.Context(), handle, "shop", "\x1b[2J"))
	require.Equal(t, volume.Claim{Namespace: "shop", Name: "rebound"}, get("pvc-2").Claim())

	fx.create(t, "pvc-3", map[string]string{paramNamespace: "shop", paramClaim: "a\nb"})
	require.Zero(t, get("pvc-3").Claim())
}
