package files

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// activeNode returns the Backups of a node n1 whose replica reaches version 21.
func activeNode(t *testing.T) Backups {
	t.Helper()

	dir := t.TempDir()

	return Backups{Dir: dir, Paths: Paths{
		Node: "n1", Backups: []string{dir},
		Data: directory(t, map[string]string{"metadata.mfs": metadataFile(10, 7), "changelog.0.mfs": changes(10, 20)}),
	}}
}

func at(hour int) time.Time { return time.Date(2026, time.March, 1, hour, 0, 0, 0, time.UTC) }

func TestBackupIsListedAsSource(t *testing.T) {
	b := activeNode(t)

	source, err := b.Make(t.Context(), at(12), 21)
	require.NoError(t, err)
	require.Equal(t, "n1/backup-20260301T120000Z-n1", source.Name)
	require.EqualValues(t, 21, source.Version)

	sources := b.Paths.Sources()
	require.Len(t, sources, 2)
	require.Equal(t, source.Name, sources[1].Name)
	require.EqualValues(t, 21, sources[1].Version)

	newest, err := b.Newest()
	require.NoError(t, err)
	require.Equal(t, at(12), newest)

	// A restore can stage the backup.
	stage, err := NewStage(filepath.Join(t.TempDir(), "restore"))
	require.NoError(t, err)
	require.NoError(t, b.Paths.Fetch(source.Name, stage.Add))

	staged, err := stage.Close()
	require.NoError(t, err)
	require.EqualValues(t, 21, staged.Version)

	_, err = b.Make(t.Context(), at(12), 21)
	require.ErrorContains(t, err, "already exists", "a backup never overwrites another")
}

func TestFailedBackupLeavesNothing(t *testing.T) {
	for _, tc := range []struct {
		name   string
		breaks func(t *testing.T, b *Backups)
		want   string
	}{
		{"stale replica", func(*testing.T, *Backups) {}, "reaches version 21, but the master had reached version 22"},
		{"no directory", func(_ *testing.T, b *Backups) { b.Dir = filepath.Join(b.Dir, "not-mounted") }, "no such file or directory"},
		{"empty replica", func(t *testing.T, b *Backups) { b.Paths.Data = t.TempDir() }, "no such source that could be loaded"},
		{"changelog gap", func(t *testing.T, b *Backups) {
			require.NoError(t, os.WriteFile(filepath.Join(b.Paths.Data, "changelog.0.mfs"), []byte(changes(10, 12)+changes(15, 30)), 0o600))
		}, "the changes 13 to 14 are missing"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := activeNode(t)
			dir := b.Dir

			tc.breaks(t, &b)

			_, err := b.Make(t.Context(), at(12), 22)
			require.ErrorContains(t, err, tc.want)

			entries, err := os.ReadDir(dir)
			require.NoError(t, err)

			for _, entry := range entries {
				require.False(t, entry.IsDir(), entry)
			}
		})
	}
}

// Stepping down unmounts the replica, so a canceled backup must stop reading it.
func TestBackupStopsOnCancel(t *testing.T) {
	b := activeNode(t)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err := b.Make(ctx, at(12), 21)
	require.ErrorIs(t, err, context.Canceled)
	require.Empty(t, subdirs(b.Dir, ""))
}

// Fetch keeps no file open while the callback runs, and detects a file that is replaced meanwhile.
func TestFetchClosesFileDuringCallback(t *testing.T) {
	b := activeNode(t)
	path := filepath.Join(b.Paths.Data, "metadata.mfs")
	require.NoError(t, os.WriteFile(path, []byte(metadataFile(10, 7)[:24]+strings.Repeat("x", 3*chunkSize)+eofMark), 0o600))

	seen := 0

	err := b.Paths.Fetch("n1/replica", func(string, []byte) error {
		seen++

		open, err := filepath.Glob("/proc/self/fd/*")
		require.NoError(t, err)

		for _, fd := range open {
			target, _ := os.Readlink(fd)
			require.NotEqual(t, path, target)
		}

		if seen == 2 {
			require.NoError(t, os.WriteFile(path+".new", []byte(metadataFile(12, 7)), 0o600))
			require.NoError(t, os.Rename(path+".new", path))
		}

		return nil
	})
	require.ErrorContains(t, err, "was replaced while it was being read")
	require.Equal(t, 2, seen)
}

func TestPruneRemovesOnlyOwnOldestBackups(t *testing.T) {
	b := activeNode(t)

	other := b
	other.Paths.Node = "n2"

	for hour := range 5 {
		_, err := b.Make(t.Context(), at(hour), 21)
		require.NoError(t, err)
	}

	_, err := other.Make(t.Context(), at(1), 21)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(filepath.Join(b.Dir, "2026-01-01"), 0o700))
	require.NoError(t, os.Mkdir(filepath.Join(b.Dir, "20260101T000000Z-n1-kept"), 0o700))

	require.NoError(t, b.Prune(2, at(4)))

	var names []string
	for _, dir := range subdirs(b.Dir, "") {
		names = append(names, filepath.Base(dir))
	}

	want := []string{"20260101T000000Z-n1-kept", "20260301T010000Z-n2", "20260301T030000Z-n1", "20260301T040000Z-n1", "2026-01-01"}
	slices.Sort(want)
	require.Equal(t, want, names)

	require.NoError(t, b.Prune(0, at(4)), "the newest backup is always kept")

	newest, err := b.Newest()
	require.NoError(t, err)
	require.Equal(t, at(4), newest)
}

// Backups dated in the future, because the clock was ahead, are pruned first.
func TestPruneRemovesFutureDatedBackupsFirst(t *testing.T) {
	b := activeNode(t)

	for _, hour := range []int{8, 9, 2} {
		_, err := b.Make(t.Context(), at(hour), 21)
		require.NoError(t, err)
	}

	require.NoError(t, b.Prune(1, at(2)))

	newest, err := b.Newest()
	require.NoError(t, err)
	require.Equal(t, at(2), newest)
}

func TestBackupRemovesOldBackupsForSpace(t *testing.T) {
	b := activeNode(t)

	for hour := range 3 {
		_, err := b.Make(t.Context(), at(hour), 21)
		require.NoError(t, err)
	}

	b.Reserve = math.MaxInt64 / 2

	_, err := b.Make(t.Context(), at(3), 21)
	require.ErrorContains(t, err, "more free space is needed")
	require.Len(t, subdirs(b.Dir, ""), 3, "nothing is removed unless that frees enough space")

	// Use a huge sparse file, because free space fluctuates on the shared file system.
	big := filepath.Join(subdirs(b.Dir, "")[0], "big")
	require.NoError(t, os.WriteFile(big, nil, 0o600))
	require.NoError(t, os.Truncate(big, 1<<43))

	free, err := FreeSpace(b.Dir)
	require.NoError(t, err)

	b.Reserve = free + 1<<40

	_, err = b.Make(t.Context(), at(3), 21)
	require.NoError(t, err)
	require.Len(t, subdirs(b.Dir, ""), 3, "the oldest backup was removed")
	require.NoFileExists(t, big)
}
