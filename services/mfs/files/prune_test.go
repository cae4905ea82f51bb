package files

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPruneRemovesUnneededDumps(t *testing.T) {
	whole, torn := image(42, 7), image(42, 7)[:30]
	const gone = "metadata.mfs.back.tmp, metadata.mfs.back.2"

	for name, tc := range map[string]struct {
		base map[string]string
		want string
	}{
		"a dump followed by changelogs": {map[string]string{"metadata.mfs.back": whole}, gone},
		"after a clean stop":            {map[string]string{"metadata.mfs": whole}, gone},
		"the last dump is torn":         {map[string]string{"metadata.mfs.back": torn}, ""},
		"killed between two renames":    {map[string]string{}, ""},
		"a master that never saved":     {map[string]string{"metadata.mfs.back": Empty}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			others := []string{"metadata.mfs.back.1", "metadata.mfs.back.2", "metadata.mfs.back.tmp", "changelog.0.mfs", "changelog.1.mfs"}

			for _, other := range others {
				require.NoError(t, os.WriteFile(filepath.Join(dir, other), []byte(whole), 0o600))
			}

			for name, content := range tc.base {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
			}

			removed, err := Prune(dir, false)
			require.NoError(t, err)
			require.Equal(t, tc.want, removed)

			left, err := os.ReadDir(dir)
			require.NoError(t, err)

			want := len(others) + len(tc.base)
			if tc.want != "" {
				want -= 2
			}

			require.Len(t, left, want)

			removed, err = Prune(dir, false)
			require.NoError(t, err)
			require.Empty(t, removed)
		})
	}
}

// mfsmaster keeps a week of changelogs, but needs only those since the last dump in order to start.
func TestPruneRemovesObsoleteChangelogs(t *testing.T) {
	for name, tc := range map[string]struct {
		dumps map[string]string
		left  []string
	}{
		"two dumps": {
			map[string]string{"metadata.mfs.back": image(50, 7), "metadata.mfs.back.1": image(30, 7)},
			[]string{"changelog.0.mfs", "changelog.1.mfs", "changelog.2.mfs", "changelog.3.mfs"},
		},
		"the previous dump is torn": {
			map[string]string{"metadata.mfs.back": image(50, 7), "metadata.mfs.back.1": image(30, 7)[:30]},
			[]string{"changelog.0.mfs", "changelog.1.mfs", "changelog.2.mfs"},
		},
		"the last dump is torn": {
			map[string]string{"metadata.mfs.back": image(50, 7)[:30], "metadata.mfs.back.1": image(30, 7)},
			[]string{"changelog.0.mfs", "changelog.1.mfs", "changelog.10.mfs", "changelog.2.mfs", "changelog.3.mfs", "changelog.4.mfs"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := directory(t, map[string]string{
				"changelog.0.mfs": changes(50, 59), "changelog.1.mfs": changes(40, 49), "changelog.2.mfs": changes(30, 39),
				"changelog.3.mfs": changes(20, 29), "changelog.4.mfs": changes(10, 19), "changelog.10.mfs": changes(1, 9),
			})
			for name, content := range tc.dumps {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
			}

			_, err := Prune(dir, true)
			require.NoError(t, err)

			logs, err := filepath.Glob(filepath.Join(dir, "changelog*"))
			require.NoError(t, err)

			for i := range logs {
				logs[i] = filepath.Base(logs[i])
			}

			require.Equal(t, tc.left, logs)
		})
	}
}

// An emergency dump may be the newest metadata, and is then kept.
func TestPruneKeepsNewerEmergencyDump(t *testing.T) {
	for content, want := range map[string]string{
		image(42, 7)[:30]: emergency, image(41, 7): emergency, image(42, 7): emergency, image(43, 7): "",
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs.back"), []byte(image(42, 7)), 0o600))
		require.NoError(t, os.WriteFile(filepath.Join(dir, emergency), []byte(content), 0o600))

		removed, err := Prune(dir, false)
		require.NoError(t, err)
		require.Equal(t, want, removed)
	}
}

func TestPruneWhileMasterRuns(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"metadata.mfs.back", "metadata.mfs.back.1", "metadata.mfs.back.2", "metadata.mfs.back.tmp", emergency} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(image(42, 7)), 0o600))
	}

	removed, err := Prune(dir, true)
	require.NoError(t, err)
	require.Equal(t, "metadata.mfs.back.2", removed)
}

func TestNextDump(t *testing.T) {
	dir := t.TempDir()
	require.Zero(t, NextDump(dir), "a master that never saved")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs"), make([]byte, 90), 0o600))
	require.EqualValues(t, 90, NextDump(dir), "after a clean stop")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs.back"), make([]byte, 100), 0o600))
	require.EqualValues(t, 100, NextDump(dir))

	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs.back.tmp"), make([]byte, 30), 0o600))
	require.EqualValues(t, 70, NextDump(dir), "part of the dump is written")

	require.NoError(t, os.WriteFile(filepath.Join(dir, "metadata.mfs.back.tmp"), make([]byte, 130), 0o600))
	require.Zero(t, NextDump(dir))
}
