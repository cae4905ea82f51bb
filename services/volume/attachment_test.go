package volume

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestExclusiveAttachment(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")
	alone := Attachment{Exclusive: true}

	use := func(node string, u Attachment) error {
		_, err := b.Attach(t.Context(), "web", v.ID, node, u)

		return err
	}

	require.NoError(t, use("n1", alone))
	require.NoError(t, use("n1", alone), "idempotent")
	require.ErrorIs(t, use("n2", alone), ErrInUse)
	require.ErrorIs(t, use("n2", Attachment{}), ErrInUse)
	require.ErrorContains(t, use("n2", alone), "attached to n1 since 2025-11-20T12:00:00Z")
	require.ErrorIs(t, use("n1", Attachment{}), ErrExists, "different mode")

	got, err := b.newStore("cluster-1").Get(t.Context(), "web")
	require.NoError(t, err)
	require.Equal(t, map[string]Attachment{"n1": {Exclusive: true, Since: b.now}}, got.Attachments, "the next active node sees the attachment")

	_, err = b.DeleteDetached(t.Context(), "web", v.ID, time.Hour)
	require.ErrorIs(t, err, ErrInUse)
	_, err = b.Delete(t.Context(), "web", time.Hour)
	require.ErrorIs(t, err, ErrInUse, "data written through the mount would be purged")

	_, err = b.Detach(t.Context(), "web", v.ID, "n1")
	require.NoError(t, err)
	_, err = b.Detach(t.Context(), "web", v.ID, "n1")
	require.NoError(t, err, "idempotent")
	require.NoError(t, use("n2", alone))

	_, err = b.Detach(t.Context(), "web", v.ID, "")
	require.NoError(t, err)

	_, err = b.DeleteDetached(t.Context(), "web", "id-0", time.Hour)
	require.ErrorIs(t, err, ErrNotFound, "another volume with the same name")
	_, err = b.DeleteDetached(t.Context(), "web", v.ID, time.Hour)
	require.NoError(t, err)
	_, err = b.DeleteDetached(t.Context(), "web", v.ID, time.Hour)
	require.NoError(t, err, "idempotent")
	_, err = b.DeleteDetached(t.Context(), "web", "id-0", time.Hour)
	require.ErrorIs(t, err, ErrNotFound, "the archive entry of another volume")
}

func TestSharedAttachments(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")

	for _, node := range []string{"n1", "n2"} {
		_, err := b.Attach(t.Context(), "web", v.ID, node, Attachment{})
		require.NoError(t, err)
	}

	_, err := b.Attach(t.Context(), "web", v.ID, "n3", Attachment{Exclusive: true})
	require.ErrorIs(t, err, ErrInUse)

	got, err := b.Get(t.Context(), "web")
	require.NoError(t, err)
	require.Equal(t, []string{"n1", "n2"}, got.AttachedNodes())

	_, err = b.Attach(t.Context(), "web", "id-0", "n3", Attachment{})
	require.ErrorIs(t, err, ErrNotFound)
}

// When several nodes request an exclusive attachment concurrently, exactly one succeeds.
func TestConcurrentExclusiveAttachHasOneWinner(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")

	var (
		group sync.WaitGroup
		mu    sync.Mutex
		won   []string
	)

	for i := range 8 {
		group.Go(func() {
			node := fmt.Sprintf("n%d", i)

			_, err := b.Attach(t.Context(), "web", v.ID, node, Attachment{Exclusive: true})
			if err == nil {
				mu.Lock()
				won = append(won, node)
				mu.Unlock()

				return
			}

			if !errors.Is(err, ErrInUse) {
				t.Errorf("%s: %v", node, err)
			}
		})
	}

	group.Wait()
	require.Len(t, won, 1)
}

func TestModifyKeepsUnsetFields(t *testing.T) {
	b := newFixture(t)

	v, err := b.Create(t.Context(), Spec{Name: "web", Size: 10 << 20, Labels: map[string]string{"a": "1"}})
	require.NoError(t, err)
	_, err = b.Attach(t.Context(), "web", v.ID, "n1", Attachment{Exclusive: true})
	require.NoError(t, err)

	trash := 3 * time.Hour
	_, err = b.Modify(t.Context(), "web", v.ID, Modification{TrashTime: &trash, Labels: map[string]string{"b": "2"}})
	require.NoError(t, err)

	_, err = b.Modify(t.Context(), "web", v.ID, Modification{Copies: 3})
	require.NoError(t, err)

	got, err := b.Get(t.Context(), "web")
	require.NoError(t, err)

	want := v
	want.Copies, want.StorageClass, want.TrashTime = 3, "3CP", trash
	want.Labels = map[string]string{"a": "1", "b": "2"}
	want.Attachments = map[string]Attachment{"n1": {Exclusive: true, Since: b.now}}
	require.Equal(t, want, got)

	ino := b.dataInode(t, "web")
	require.Equal(t, "3CP", b.tools.class[ino])
	require.Equal(t, trash, b.tools.trash[ino])

	_, err = b.Modify(t.Context(), "web", v.ID, Modification{Copies: 77})
	require.ErrorIs(t, err, ErrInvalid)
}

// A MooseFS directory passes its own settings on to new entries, so changing only the top directory would have little
// effect.
func TestSettingsApplyRecursively(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")
	require.NoError(t, os.MkdirAll(b.path("web", "data", "deep", "er"), 0o755))
	b.writeFile(t, "web", "deep/er/f", "x")

	set := func(name, at string) (string, time.Duration) {
		info, err := os.Stat(filepath.Join(b.root, PathOf(name), at))
		require.NoError(t, err)

		ino := info.Sys().(*syscall.Stat_t).Ino

		return b.tools.class[ino], b.tools.trash[ino]
	}
	modify := func(m Modification) {
		t.Helper()

		_, err := b.Modify(t.Context(), "web", v.ID, m)
		require.NoError(t, err)
	}

	modify(Modification{Labels: map[string]string{"a": "1"}})

	class, trash := set("web", "deep")
	require.Empty(t, class, "the class was not modified")
	require.Zero(t, trash)

	modify(Modification{Copies: 3})

	for _, at := range []string{"", "deep", "deep/er/f"} {
		class, trash = set("web", at)
		require.Equal(t, "3CP", class, at)
	}

	require.Zero(t, trash)

	modify(Modification{TrashTime: new(5 * time.Hour)})

	_, trash = set("web", "deep/er")
	require.Equal(t, 5*time.Hour, trash)

	_, err := b.Create(t.Context(), Spec{Name: "copy", Size: 10 << 20, Copies: 2, TrashTime: new(7 * time.Hour), Source: Source{Volume: "web", ID: v.ID}})
	require.NoError(t, err)

	class, trash = set("copy", "deep/er/f")
	require.Equal(t, "2CP", class)
	require.Equal(t, 7*time.Hour, trash)
}

func TestOpenDataVerifiesVolume(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")
	b.writeFile(t, "web", "f", "x")

	data, err := b.OpenData(t.Context(), "web", v.ID)
	require.NoError(t, err)

	names, err := data.Readdirnames(-1)
	require.NoError(t, err)
	require.Equal(t, []string{"f"}, names)
	require.NoError(t, data.Close())

	_, err = b.OpenData(t.Context(), "web", "id-0")
	require.ErrorIs(t, err, ErrNotFound)
	_, err = b.OpenData(t.Context(), "../web", v.ID)
	require.ErrorIs(t, err, ErrInvalid)

	b.verify = failf(ErrUnavailable, "MooseFS is not mounted")
	_, err = b.OpenData(t.Context(), "web", v.ID)
	require.ErrorIs(t, err, ErrUnavailable)
}

func TestQuotaComesFromMaster(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")
	ino := b.dataInode(t, "web")

	// Simulate a mount that still caches the record from before an expansion.
	b.tools.quota[ino], b.tools.used[ino] = 20<<20, 12<<20

	got, err := b.Quota(t.Context(), "web", v.ID)
	require.NoError(t, err)
	require.Equal(t, Quota{Used: 12 << 20, Limit: 20 << 20}, got)

	_, err = b.Quota(t.Context(), "web", "id-0")
	require.ErrorIs(t, err, ErrNotFound)
	_, err = b.Quota(t.Context(), "../web", v.ID)
	require.ErrorIs(t, err, ErrInvalid)
}

// A node whose lease has expired changes nothing, even if the operation had already started.
func TestFencedNodeChangesNothing(t *testing.T) {
	b := newFixture(t)
	v := b.create(t, "web")

	checks := 0
	b.opts.MayChange = func() error {
		checks++
		if checks > 1 {
			return io.ErrClosedPipe
		}

		return nil
	}

	_, err := b.Attach(t.Context(), "web", v.ID, "n1", Attachment{Exclusive: true})
	require.ErrorIs(t, err, ErrUnavailable, "the lease expired during the operation")

	for op, err := range callAll(t, b, "web") {
		if op != "Get" && op != "OpenData" && op != "Quota" {
			require.ErrorIs(t, err, ErrUnavailable, op)
		}
	}

	require.ErrorIs(t, b.DeleteSnapshot(t.Context(), "monday", v.ID), ErrUnavailable)
	require.False(t, b.exists(".snapshots"), "not even a directory is created")

	for op, change := range map[string]func() error{
		"Expand":         func() error { _, err := b.Expand(t.Context(), "web", 2*v.Size); return err },
		"Create":         func() error { _, err := b.Create(t.Context(), Spec{Name: "late", Size: MinSize}); return err },
		"CreateSnapshot": func() error { _, err := b.CreateSnapshot(t.Context(), "monday", "web", v.ID, nil); return err },
	} {
		checks = 0

		require.ErrorIs(t, change(), ErrUnavailable, op)
	}

	require.False(t, b.exists("late"))
	require.False(t, b.exists(".snapshots", "monday"))

	b.opts.MayChange = func() error { return nil }
	got, err := b.Get(t.Context(), "web")
	require.NoError(t, err)
	require.Equal(t, v, got)
}
