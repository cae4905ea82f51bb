package bootconfig_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/platform/appliance/bootconfig"
)

func (d *device) startTrial() bootconfig.Result {
	return bootconfig.ImportInTrial(d, d.storedPath, now(), func(*config.Config) string { return d.note })
}

func TestTrialBootDefersChangedFile(t *testing.T) {
	text, cfg := generated(t)
	d := newDevice(t)
	d.put(bootconfig.File, text)

	// Without a stored configuration, a rollback has nothing to lose.
	require.NoError(t, d.startTrial().Rejected)
	require.True(t, cfg.Equal(d.config()))

	require.Equal(t, bootconfig.Result{}, d.startTrial())
	require.Contains(t, d.get(bootconfig.StatusFile), "was applied")

	stored, err := os.ReadFile(d.storedPath)
	require.NoError(t, err)

	d.put(bootconfig.File, text)
	d.edit("\nnode:\n", "\nnode:\n    usb: {storageQuirks: ['152d:0578:u']}\n")
	d.put(bootconfig.ForceFile, "")
	edited := d.get(bootconfig.File)

	result := d.startTrial()
	require.NoError(t, result.Rejected)
	require.NoError(t, result.Incomplete)
	require.Contains(t, result.Message, "applied at the next boot")
	require.Contains(t, d.get(bootconfig.StatusFile), "applied at the next boot")
	require.Contains(t, d.get(bootconfig.StatusFile), "contains secrets")
	require.Equal(t, edited, d.get(bootconfig.File))
	require.FileExists(t, filepath.Join(d.boot, bootconfig.ForceFile))

	after, err := os.ReadFile(d.storedPath)
	require.NoError(t, err)
	require.Equal(t, stored, after)

	require.NoError(t, d.start().Rejected)
	require.Equal(t, []string{"152d:0578:u"}, d.config().Node.USB.StorageQuirks)
	d.requireClean(cfg)
}
