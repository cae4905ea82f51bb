package volume

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/api/compat"
)

// tree.txt has a line for each directory of a volume store: its path and, separated by tabs, the name and the value
// of its extended attribute, if it has one.

func TestStoreWritesReleasedTree(t *testing.T) {
	b, ctx := newFixture(t), t.Context()
	labels := map[string]string{"team": "a"}

	// Each step has one ID, so that the tree does not depend on how often the store asks for one.
	id := "id-photos"
	b.opts.NewID = func() string { return id }

	photos, err := b.Create(ctx, Spec{Name: "photos", Size: 1 << 30, InodeLimit: 1000, Copies: 3, TrashTime: new(2 * time.Hour), Labels: labels})
	require.NoError(t, err)
	_, err = b.Expand(ctx, "photos", 2<<30)
	require.NoError(t, err)
	_, err = b.Attach(ctx, "photos", photos.ID, "n1", Attachment{Exclusive: true, ReadOnly: true})
	require.NoError(t, err)

	id = "id-daily"
	daily, err := b.CreateSnapshot(ctx, "daily", "photos", photos.ID, labels)
	require.NoError(t, err)

	id = "id-restored"
	restored, err := b.Create(ctx, Spec{Name: "restored", Size: 2 << 30, Source: Source{Snapshot: "daily", ID: daily.ID}})
	require.NoError(t, err)

	id = "id-both"
	_, err = b.CreateSnapshotGroup(ctx, "both", []Source{{Volume: "photos", ID: photos.ID}, {Volume: "restored", ID: restored.ID}})
	require.NoError(t, err)

	id = "id-clone"
	_, err = b.Create(ctx, Spec{Name: "clone", Size: 2 << 30, Source: Source{Volume: "photos", ID: photos.ID}})
	require.NoError(t, err)
	_, err = b.Delete(ctx, "clone", 48*time.Hour)
	require.NoError(t, err)

	id = "id-adopted"
	require.NoError(t, os.Mkdir(filepath.Join(b.root, "old"), 0o755))
	_, err = b.Adopt(ctx, Spec{Name: "adopted", Size: 1 << 30}, "/old")
	require.NoError(t, err)

	var tree []byte

	require.NoError(t, fs.WalkDir(os.DirFS(b.root), "volumes", func(path string, _ fs.DirEntry, err error) error {
		tree = append(tree, path...)

		for _, name := range []string{"user.antler.cluster", "user.antler.volume", "user.antler.snapshot"} {
			value := make([]byte, 4096)
			if n, err := unix.Getxattr(filepath.Join(b.root, path), name, value); err == nil {
				tree = fmt.Appendf(tree, "\t%s\t%s", name, value[:n])
			}
		}

		tree = append(tree, '\n')

		return err
	}))

	compat.Equal(t, "tree.txt", tree)
}

func TestStoreReadsReleasedTree(t *testing.T) {
	b, ctx := newFixture(t), t.Context()

	for _, line := range compat.List(t, "tree.txt") {
		fields := strings.Split(line, "\t")
		path := filepath.Join(b.root, fields[0])
		require.NoError(t, os.Mkdir(path, 0o700))

		if len(fields) == 3 {
			require.NoError(t, unix.Setxattr(path, fields[1], []byte(fields[2]), 0))
		}
	}

	created := time.Date(2025, time.November, 20, 12, 0, 0, 0, time.UTC)
	labels := map[string]string{"team": "a"}

	volumes, err := b.List(ctx)
	require.NoError(t, err)
	require.Equal(t, []Volume{
		{
			Name: "adopted", ID: "id-adopted", Size: 1 << 30, Copies: 2, StorageClass: "2CP", TrashTime: 24 * time.Hour,
			Created: created, Path: "/volumes/adopted/data",
		},
		{
			Name: "photos", ID: "id-photos", Size: 2 << 30, InodeLimit: 1000, Copies: 3, StorageClass: "3CP", TrashTime: 2 * time.Hour,
			Labels: labels, Created: created, Path: "/volumes/photos/data",
			Attachments: map[string]Attachment{"n1": {Exclusive: true, ReadOnly: true, Since: created}},
		},
		{
			Name: "restored", ID: "id-restored", Size: 2 << 30, InodeLimit: 1000, Copies: 2, StorageClass: "2CP", TrashTime: 24 * time.Hour,
			Created: created, Path: "/volumes/restored/data", Source: Source{Snapshot: "daily", ID: "id-daily"},
		},
	}, volumes)

	group := Group{Name: "both", ID: "id-both", Members: 2}

	snapshots, err := b.ListSnapshots(ctx)
	require.NoError(t, err)
	require.Equal(t, []Snapshot{
		{Name: "both.0", ID: "id-both", Volume: "photos", VolumeID: "id-photos", Size: 2 << 30, InodeLimit: 1000, Created: created, Group: group},
		{Name: "both.1", ID: "id-both", Volume: "restored", VolumeID: "id-restored", Size: 2 << 30, InodeLimit: 1000, Created: created, Group: group},
		{Name: "daily", ID: "id-daily", Volume: "photos", VolumeID: "id-photos", Size: 2 << 30, InodeLimit: 1000, Created: created, Labels: labels},
	}, snapshots)

	archived, err := b.ListArchived(ctx)
	require.NoError(t, err)
	require.Len(t, archived, 1)
	require.Equal(t, "clone@20251120T120000Z~20251122T120000Z", archived[0].ID)
	require.Equal(t, created, archived[0].Deleted)
	require.Equal(t, created.Add(48*time.Hour), archived[0].Expires)
	require.Equal(t, Source{Volume: "photos", ID: "id-photos"}, archived[0].Volume.Source)
}
