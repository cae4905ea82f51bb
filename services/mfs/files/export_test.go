package files

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// exportFixture returns a backup that n1 made at noon, and an empty volume.
func exportFixture(t *testing.T) (Source, *os.Root) {
	t.Helper()

	source, err := activeNode(t).Make(t.Context(), at(12), 21)
	require.NoError(t, err)

	volume, err := os.OpenRoot(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { _ = volume.Close() })

	return source, volume
}

func namesIn(t *testing.T, dir string) (names []string) {
	t.Helper()

	entries, err := os.ReadDir(dir)
	require.NoError(t, err)

	for _, entry := range entries {
		names = append(names, entry.Name())
	}

	return names
}

func TestExportPreservesVersionAndTime(t *testing.T) {
	source, volume := exportFixture(t)
	require.NoError(t, setModTimes(source.Path, at(11)))
	require.NoError(t, Export(source.Path, volume, 1))

	copied, err := ReadSource(filepath.Join(volume.Name(), "20260301T120000Z-n1"))
	require.NoError(t, err)
	require.EqualValues(t, 21, copied.Version)
	require.Equal(t, at(11), copied.Time.UTC())
}

func TestExportKeepsNewestAcrossNodes(t *testing.T) {
	source, volume := exportFixture(t)

	for _, name := range []string{"20260301T090000Z-n2", "20260301T100000Z-n1", "20260301T110000Z-n2", "20990301T110000Z-n2", "2025-photos"} {
		require.NoError(t, volume.Mkdir(name, 0o700))
	}

	require.NoError(t, Export(source.Path, volume, 2))
	require.Equal(t, []string{"2025-photos", "20260301T110000Z-n2", "20260301T120000Z-n1"}, namesIn(t, volume.Name()))
}

func TestExportDoesNotFollowSymlinks(t *testing.T) {
	source, volume := exportFixture(t)
	outside := directory(t, map[string]string{"precious": "a file of the node"})

	require.NoError(t, volume.Symlink(outside, ".unfinished-n1"))
	require.NoError(t, volume.Symlink(outside, "20260301T100000Z-n1"))
	require.NoError(t, Export(source.Path, volume, 1))
	require.Equal(t, []string{"precious"}, namesIn(t, outside))
}

func TestFailedExportKeepsOldBackups(t *testing.T) {
	source, volume := exportFixture(t)

	require.NoError(t, volume.Mkdir("20260301T110000Z-n2", 0o700))
	require.NoError(t, os.Symlink("nowhere", filepath.Join(source.Path, "unreadable")))
	require.ErrorIs(t, Export(source.Path, volume, 1), os.ErrNotExist)
	require.Equal(t, []string{"20260301T110000Z-n2"}, namesIn(t, volume.Name()))
}
