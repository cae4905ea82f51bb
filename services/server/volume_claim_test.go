package server

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/volume"
)

func TestVolumeToAPIHasClaim(t *testing.T) {
	v := volume.Volume{Labels: map[string]string{}}
	volume.Claim{Namespace: "shop", Name: "db"}.AddTo(v.Labels)

	require.Equal(t, "shop", volumeToAPI(v).GetClaimNamespace())
	require.Equal(t, "db", volumeToAPI(v).GetClaimName())
}
