package bootconfig_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/platform/appliance/bootconfig"
)

func (d *device) replace(text string) error {
	return bootconfig.Replace(d, []byte(text), d.storedPath, now(), func(*config.Config) string { return "" })
}

func TestReplaceAppliesImmediatelyAndPersists(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	require.NoError(t, d.replace(strings.Replace(text, "trashTime: 86400", "trashTime: 3600", 1)))
	require.Equal(t, 3600, d.config().Cluster.Storage.TrashTime)
	d.requireClean(cfg)

	require.NoError(t, d.start().Rejected)
	require.Equal(t, 3600, d.config().Cluster.Storage.TrashTime, "the next boot restored the old configuration")
}

func TestReplaceWithInvalidFileChangesNothing(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	before := d.get(bootconfig.File)

	require.ErrorContains(t, d.replace(strings.ReplaceAll(text, "/dev/sda1", "sda1")), "replica.device")
	require.Equal(t, before, d.get(bootconfig.File))
	require.Equal(t, cfg, d.config())
}
