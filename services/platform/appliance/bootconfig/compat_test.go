package bootconfig_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/services/platform/appliance/bootconfig"
)

// plainDirectory is a boot partition that is always writable.
type plainDirectory string

func (d plainDirectory) Dir() string       { return string(d) }
func (plainDirectory) MakeWritable() error { return nil }

// After its first boot, a card has antler.yaml without its secrets, and the state partition has the complete file.
func TestReleasedCardBootsUnchanged(t *testing.T) {
	// A fixed time, so that the test outlives the certificates.
	issued := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

	boot := t.TempDir()
	card := compat.Copy(t, "antler.yaml", boot)
	storedPath := compat.Copy(t, "config.yaml", t.TempDir())

	result := bootconfig.Import(plainDirectory(boot), storedPath, issued, func(*config.Config) string { return "" })
	require.Zero(t, result)
	compat.EqualFile(t, "antler.yaml", card)
	compat.EqualFile(t, "config.yaml", storedPath)

	cfg, err := config.LoadFile(storedPath, issued)
	require.NoError(t, err)
	require.Equal(t, "test-client-password", cfg.Cluster.Password)
}
