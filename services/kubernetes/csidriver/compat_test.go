package csidriver

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

// The parser is the registry of parameters, so the list has a valid value for each.
func TestReleasedStorageClassParametersParse(t *testing.T) {
	for _, line := range compat.List(t, "storageclass-parameters.txt") {
		key, value, _ := strings.Cut(line, "=")

		parsed, err := ParseParameters("parameters", map[string]string{key: value})
		require.NoError(t, err, "released parameter %s is rejected", line)
		require.NotZero(t, parsed, "released parameter %s is ignored", line)
	}
}

func TestReleasedMountOptionsExist(t *testing.T) {
	compat.Superset(t, "mount-options.txt", slices.AppendSeq(slices.Collect(maps.Keys(bindOptions())), maps.Keys(mfsOptions())))
}

// These values are stored in PersistentVolumes and in the labels of volumes.
func TestReleasedVolumeIdentityIsUnchanged(t *testing.T) {
	require.Equal(t, "moosefs.csi.antler", DriverName)
	require.Equal(t, "moosefs.csi.antler/cluster", TopologyKey)

	const id = "0b5f3a1c-6d2e-4c87-9f10-3e4a5b6c7d8e"

	handle, err := ParseHandle("photos:" + id)
	require.NoError(t, err)
	require.Equal(t, Handle{Name: "photos", ID: id}, handle)
	require.Equal(t, "photos:"+id, handle.String())

	require.Equal(t, "csi-e290fa69dd478b417e17c1ec2a974381e7b84d6a", safeName("Not A Volume Name"))

	labels := map[string]string{"csi/name": "pvc-1", "csi/archive-time": "48h0m0s"}
	require.Equal(t, labels, Parameters{ArchiveTime: 48 * time.Hour}.labels("pvc-1"))
	require.Equal(t, 48*time.Hour, archiveTime(labels))
}

func TestReleasedVolumeAttributesParse(t *testing.T) {
	got, err := parseVolumeAttributes(map[string]string{"mountMode": "volume"})
	require.NoError(t, err)
	require.Equal(t, volumeAttributes{mode: MountVolume}, got)

	got, err = parseVolumeAttributes(map[string]string{"path": "/media"})
	require.NoError(t, err)
	require.Equal(t, volumeAttributes{mode: MountShared, path: "/media"}, got)
}
