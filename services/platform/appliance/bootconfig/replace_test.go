package bootconfig_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/platform/appliance/bootconfig"
)

func (c *card) replace(text string) error {
	return bootconfig.Replace(c, []byte(text), c.storedPath, now(), func(*config.Config) string { return "" })
}

func TestReplaceAppliesImmediatelyAndPersists(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()

	require.NoError(t, c.replace(strings.Replace(text, "trashTime: 86400", "trashTime: 3600", 1)))
	require.Equal(t, 3600, c.config().Cluster.Storage.TrashTime)
	c.requireClean(cfg)

	require.NoError(t, c.start().Rejected)
	require.Equal(t, 3600, c.config().Cluster.Storage.TrashTime, "the next boot restored the old configuration")
}

func TestReplaceWithInvalidFileChangesNothing(t *testing.T) {
	c := newCard(t)
	text, cfg := generated(t)
	c.put(bootconfig.File, text)
	c.start()

	before := c.get(bootconfig.File)

	require.ErrorContains(t, c.replace(strings.ReplaceAll(text, "/dev/sda1", "sda1")), "replica.device")
	require.Equal(t, before, c.get(bootconfig.File))
	require.Equal(t, cfg, c.config())
}
