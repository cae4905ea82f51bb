package traffic

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// A restarted antlerd replaces or deletes the tables that its predecessor left in the kernel.
func TestReleasedNftablesNamesAreUnchanged(t *testing.T) {
	require.Equal(t, "antler", gateTable)
	require.Equal(t, "antler-pause", pauseTable)
}

func TestReleasedControllerNamesAreUnchanged(t *testing.T) {
	require.Equal(t, "moosefs.Reconnector", (&Reconnector{}).Name())
	require.Equal(t, "moosefs.Disconnector", (&Disconnector{}).Name())
}
