package metadata

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/mfs/files"
)

// replicaDisk creates a file system image with metadata up to version. It needs journal recovery, as after a power
// cut.
func replicaDisk(t *testing.T, version uint64, missing ...uint64) string {
	t.Helper()

	root := t.TempDir()
	data := filepath.Join(root, "mfs")
	require.NoError(t, os.Mkdir(data, 0o750))

	content := binary.BigEndian.AppendUint64([]byte("MFSM 2.0"), 10)
	content = append(binary.BigEndian.AppendUint64(content, 7), "content[MFS EOF MARKER]"...)
	require.NoError(t, os.WriteFile(filepath.Join(data, "metadata.mfs"), content, 0o600))

	var changes strings.Builder
	for v := uint64(10); v < version; v++ {
		if !slices.Contains(missing, v) {
			fmt.Fprintf(&changes, "%d: 1700000000|ACCESS(1)\n", v)
		}
	}

	require.NoError(t, os.WriteFile(filepath.Join(data, "changelog.0.mfs"), []byte(changes.String()), 0o600))

	for _, name := range []string{"metadata.mfs", "changelog.0.mfs"} {
		require.NoError(t, os.Chtimes(filepath.Join(data, name), lastChange(), lastChange()))
	}

	disk := filepath.Join(t.TempDir(), "disk")
	run(t, "mke2fs", "-q", "-t", "ext4", "-d", root, disk, "32M")
	run(t, "debugfs", "-w", "-R", "feature needs_recovery", disk)

	return disk
}

// lastChange is the modification time of the image's metadata files.
func lastChange() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }

func run(t *testing.T, command ...string) {
	t.Helper()

	// On Debian, /usr/sbin is not on an ordinary user's PATH.
	path, err := exec.LookPath(command[0])
	if err != nil {
		path = "/usr/sbin/" + command[0]
	}

	output, err := exec.CommandContext(t.Context(), path, command[1:]...).CombinedOutput()
	require.NoError(t, err, "%v: %s", command, output)
}

func newExporter(t *testing.T, device string) *ReplicaExporter {
	t.Helper()
	t.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")

	return &ReplicaExporter{Device: device, Data: "/mfs", Scratch: filepath.Join(t.TempDir(), "aside"), Backups: filepath.Join(t.TempDir(), "backups"), Node: "n1"}
}

func TestExportSavesReplicaMetadata(t *testing.T) {
	disk := replicaDisk(t, 21)
	before, err := os.ReadFile(disk)
	require.NoError(t, err)

	a := newExporter(t, disk)

	for range 2 {
		source, err := a.Save(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 21, source.Version)
		require.Equal(t, "n1/backup-replica-0000000000000007-21", source.Name)
		require.FileExists(t, filepath.Join(source.Path, "metadata.mfs.back"))
		require.NoDirExists(t, a.Scratch)
		require.Equal(t, lastChange(), source.Time.UTC())

		saved, err := files.ReadSource(source.Path)
		require.NoError(t, err)
		require.Equal(t, lastChange(), saved.Time.UTC(), "the export preserves the modification time")

		entries, err := os.ReadDir(a.Backups)
		require.NoError(t, err)
		require.Len(t, entries, 1, "the same content is saved once")
	}

	after, err := os.ReadFile(disk)
	require.NoError(t, err)
	require.True(t, bytes.Equal(before, after), "the disk is not modified")
}

// The changes after a gap may exist nowhere else, and the replica is about to be discarded.
func TestExportKeepsChangesAfterGap(t *testing.T) {
	a := newExporter(t, replicaDisk(t, 21, 15))

	source, err := a.Save(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 15, source.Version)
	require.Contains(t, source.Problem, "the changes 15 to 15 are missing")

	changelog, err := os.ReadFile(filepath.Join(source.Path, "changelog.0.mfs"))
	require.NoError(t, err)
	require.Contains(t, string(changelog), "\n20: ")
}

func TestExportReportsErrors(t *testing.T) {
	blank := filepath.Join(t.TempDir(), "disk")
	require.NoError(t, os.WriteFile(blank, make([]byte, 4<<20), 0o600))

	empty := filepath.Join(t.TempDir(), "disk")
	run(t, "mke2fs", "-q", "-t", "ext4", empty, "32M")

	for device, want := range map[string]string{
		blank:                                 "replay the journal",
		empty:                                 "no such source",
		filepath.Join(t.TempDir(), "missing"): "no such file",
	} {
		a := newExporter(t, device)
		require.ErrorContains(t, a.SaveAside(t.Context()), want)
		require.NoDirExists(t, a.Scratch)

		entries, _ := os.ReadDir(a.Backups)
		require.Empty(t, entries)
	}
}

func TestCopySparseHonorsBudget(t *testing.T) {
	content := append(bytes.Repeat([]byte{1}, copyBlock), make([]byte, 3*copyBlock)...)
	content = append(content, bytes.Repeat([]byte{2}, copyBlock/2)...)

	copied := func(ctx context.Context, budget int64) ([]byte, error) {
		file, err := os.Create(filepath.Join(t.TempDir(), "image"))
		require.NoError(t, err)

		defer file.Close()

		err = copySparse(ctx, bytes.NewReader(content), file, budget)
		if err != nil {
			return nil, err
		}

		return os.ReadFile(file.Name())
	}

	got, err := copied(t.Context(), copyBlock+copyBlock/2)
	require.NoError(t, err, "zero blocks use no space")
	require.True(t, bytes.Equal(content, got))

	_, err = copied(t.Context(), copyBlock)
	require.ErrorContains(t, err, "not enough space")

	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	_, err = copied(ctx, 1<<30)
	require.ErrorIs(t, err, context.Canceled)
}
