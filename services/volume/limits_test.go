package volume_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/volume"
)

// storage.trashTime is the default of every volume, so a larger limit there would make every creation fail.
func TestConfigurationHasSameTrashLimit(t *testing.T) {
	require.Equal(t, volume.MaxTrashTime, config.MaxTrashTime)
}
