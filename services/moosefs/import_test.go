package moosefs

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/api/config"
	"antler/api/constants"
)

func TestImportedDirectoryWaitsForItsMetadata(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}

	const chunk = "01/chunk_0000000000000001_00000001.mfs"

	dir := t.TempDir()
	require.NoError(t, os.Mkdir(dir+"/01", 0o700))

	for _, name := range []string{".metaid", chunk, "notes"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte{7: 42}, 0o600))
	}

	prepare := func(served uint64) error {
		stores := HostStores{Cluster: "c", ServedID: func(context.Context) uint64 { return served }}
		_, err := stores.Prepare(t.Context(), 0, config.ChunkStore{Path: dir, Import: true}, StoreOptions{})

		return err
	}
	owner := func(name string) int {
		var stat unix.Stat_t

		require.NoError(t, unix.Stat(filepath.Join(dir, name), &stat))

		return int(stat.Uid)
	}

	require.ErrorIs(t, prepare(0), errAwaitsImport)
	require.ErrorContains(t, prepare(43), "another file system")
	require.Zero(t, owner(chunk)+owner("."))

	require.NoError(t, prepare(42))
	require.Equal(t, constants.MFSUser, owner(chunk))
	require.Zero(t, owner("notes"))
	require.NoError(t, prepare(0), "an adopted store does not wait for the quorum")

	require.NoError(t, os.Chown(filepath.Join(dir, ownerFile), 105, 105))
	require.ErrorIs(t, prepare(0), errAwaitsImport, "the store was given back")
}

type unusedBlankDevice struct{}

func (unusedBlankDevice) Size(string) (int64, error) { return 1 << 30, nil }
func (unusedBlankDevice) Blank(string) (bool, error) { return true, nil }

func TestImportedDeviceIsNeverFormatted(t *testing.T) {
	device := filepath.Join(t.TempDir(), "disk")

	for want, signatures := range map[string]string{
		"no file system":          ``,
		"holds gpt":               `{"type": "gpt"}`,
		"holds linux_raid_member": `{"type": "ext4"}, {"type": "linux_raid_member"}`,
	} {
		run := &fakeRunner{answers: map[string]string{"wipefs --json --no-act " + device: `{"signatures": [` + signatures + `]}`}}
		stores := HostStores{Runner: run, Device: unusedBlankDevice{}, Root: t.TempDir()}

		_, err := stores.Prepare(t.Context(), 0, config.ChunkStore{Device: device, Import: true}, StoreOptions{})
		require.ErrorContains(t, err, want)
		require.Empty(t, run.ran)
	}
}

func TestImportedDeviceIsNotTakenForAnEmptyStore(t *testing.T) {
	point := t.TempDir()
	require.NoError(t, checkNotImported("/dev/vdb", point))

	require.NoError(t, os.WriteFile(filepath.Join(point, ".metaid"), []byte{7: 42}, 0o600))
	require.ErrorContains(t, checkNotImported("/dev/vdb", point), "import: true")
}
