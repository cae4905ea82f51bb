package layout_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/layout"
)

// An upgrade keeps the card's partitions and the files on its boot partition.
func TestReleasedCardNamesAreUnchanged(t *testing.T) {
	require.Equal(t, []string{"antler-boot", "antler-root-a", "antler-root-b", "antler-state"}, layout.Labels())
	require.Equal(t, "antler.yaml", layout.ConfigFile)
	require.Equal(t, "antler-status.txt", layout.StatusFile)
	require.Equal(t, "antler-reset.txt", layout.ResetFile)
}
