package bootconfig_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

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

func TestReplaceStoredNeedsNoBootPartition(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	require.NoError(t, bootconfig.ReplaceStored([]byte(text), d.storedPath, now()))
	require.Equal(t, cfg, d.config())

	require.NoError(t, bootconfig.ReplaceStored([]byte(strings.Replace(text, "trashTime: 86400", "trashTime: 3600", 1)), d.storedPath, now()))
	require.Error(t, bootconfig.ReplaceStored([]byte("version: 2"), d.storedPath, now()))
	require.Equal(t, 3600, d.config().Cluster.Storage.TrashTime)
}

func TestEngineCannotChangeEvenWithForce(t *testing.T) {
	d := newDevice(t)
	text, cfg := generated(t)
	d.put(bootconfig.File, text)
	d.start()

	next := *cfg
	next.Cluster.Metadata.Replication, next.Node.Replica = config.ReplicationRaft, config.Replica{}

	raw, err := yaml.Marshal(next)
	require.NoError(t, err)

	d.put(bootconfig.File, string(raw))
	d.put(bootconfig.ForceFile, "")
	require.ErrorContains(t, d.start().Rejected, config.ErrOtherEngine.Error())
	require.Equal(t, cfg, d.config())
}

func TestCardMovesReplicaDirectoryOnlyWithForce(t *testing.T) {
	d := newDevice(t)
	_, cfg := generated(t)
	cfg.Cluster.Metadata.Replication = config.ReplicationRaft

	start := func(dir string) error {
		cfg.Node.Replica = config.Replica{Path: dir}

		raw, err := yaml.Marshal(cfg)
		require.NoError(t, err)
		d.put(bootconfig.File, string(raw))

		return d.start().Rejected
	}

	require.NoError(t, start(""))
	require.ErrorContains(t, start("/var/meta"), "the replica would move from /var/lib/antler/metadata to /var/meta")

	d.put(bootconfig.ForceFile, "")
	require.NoError(t, start("/var/meta"))
}
