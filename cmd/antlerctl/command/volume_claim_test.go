package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestVolumeTablesShowClaim(t *testing.T) {
	var out strings.Builder

	claimed := &antlerv1.Volume{Name: "pvc-1", ClaimNamespace: "shop", ClaimName: "db"}

	require.NoError(t, showVolumes(&out, claimed, &antlerv1.Volume{Name: "photos"}))
	require.NoError(t, showArchived(&out, &antlerv1.ArchivedVolume{Volume: claimed}))
	require.Regexp(t, `^.* CLAIM\npvc-1 .* shop/db\nphotos .* -\n.* CLAIM\npvc-1 .* shop/db\n$`, out.String())
}
