package volume

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInodeLimit(t *testing.T) {
	b := newFixture(t)
	spec := Spec{Name: "web", Size: 10 << 20, InodeLimit: 2}

	v, err := b.Create(t.Context(), spec)
	require.NoError(t, err)
	require.EqualValues(t, 2, v.InodeLimit)
	require.EqualValues(t, 2, b.tools.inodes[b.dataInode(t, "web")])

	b.writeFile(t, "web", "f", "x")

	v, err = b.Get(t.Context(), "web")
	require.NoError(t, err)
	require.EqualValues(t, 1, v.UsedInodes)

	quota, err := b.Quota(t.Context(), "web", v.ID)
	require.NoError(t, err)
	require.EqualValues(t, 1, quota.UsedInodes)
	require.EqualValues(t, 2, quota.InodeLimit)

	// Expand keeps the limit, and so does a Modify that does not set it.
	_, err = b.Expand(t.Context(), "web", 20<<20)
	require.NoError(t, err)

	trash := 3 * time.Hour
	v, err = b.Modify(t.Context(), "web", v.ID, Modification{TrashTime: &trash})
	require.NoError(t, err)
	require.EqualValues(t, 2, v.InodeLimit)
	require.EqualValues(t, 2, b.tools.inodes[b.dataInode(t, "web")])

	spec.Size, spec.TrashTime = 20<<20, &trash
	_, err = b.Create(t.Context(), spec)
	require.NoError(t, err, "the volume still matches its original spec")

	v, err = b.Modify(t.Context(), "web", v.ID, Modification{InodeLimit: 50})
	require.NoError(t, err)
	require.EqualValues(t, 50, v.InodeLimit)
	require.EqualValues(t, 50, b.tools.inodes[b.dataInode(t, "web")])

	_, err = b.Create(t.Context(), spec)
	require.NoError(t, err, "the volume still matches its original inode limit")

	spec.InodeLimit = 3
	_, err = b.Create(t.Context(), spec)
	require.ErrorIs(t, err, ErrExists)
	require.ErrorContains(t, err, "its inode limit is 50, not 3")
}

func TestInvalidInodeLimitIsRejected(t *testing.T) {
	b := newFixture(t)

	_, err := b.Create(t.Context(), Spec{Name: "web", Size: 10 << 20, InodeLimit: MaxInodes + 1})
	require.ErrorIs(t, err, ErrInvalid)

	v := b.create(t, "web")
	b.writeFile(t, "web", "f", "x")
	b.writeFile(t, "web", "g", "x")

	_, err = b.Modify(t.Context(), "web", v.ID, Modification{InodeLimit: 1, Copies: 3})
	require.ErrorIs(t, err, ErrPrecondition)
	require.ErrorContains(t, err, "2 files and directories exceed the inode limit of 1")

	now, err := b.Get(t.Context(), "web")
	require.NoError(t, err)
	require.Zero(t, now.InodeLimit)
	require.Equal(t, v.Copies, now.Copies, "no part of the modification was applied")
	require.Zero(t, b.tools.inodes[b.dataInode(t, "web")])

	_, err = b.Modify(t.Context(), "web", v.ID, Modification{InodeLimit: 2})
	require.NoError(t, err, "a limit equal to the usage is accepted")
}

// A clone inherits its source's limit unless its spec sets one.
func TestCloneInheritsInodeLimit(t *testing.T) {
	b := newFixture(t)

	v, err := b.Create(t.Context(), Spec{Name: "web", Size: 10 << 20, InodeLimit: 7})
	require.NoError(t, err)
	b.writeFile(t, "web", "f", "x")
	b.writeFile(t, "web", "g", "x")

	taken, err := b.CreateSnapshot(t.Context(), "monday", "web", v.ID, nil)
	require.NoError(t, err)
	require.EqualValues(t, 7, taken.InodeLimit)

	for from, source := range map[string]Source{"volume": {Volume: "web", ID: v.ID}, "snapshot": {Snapshot: "monday", ID: taken.ID}} {
		spec := Spec{Name: "as-" + from, Size: 10 << 20, Source: source}

		copied, err := b.Create(t.Context(), spec)
		require.NoError(t, err)
		require.EqualValues(t, 7, copied.InodeLimit)
		require.EqualValues(t, 7, b.tools.inodes[b.dataInode(t, spec.Name)])

		_, err = b.Create(t.Context(), spec)
		require.NoError(t, err, "idempotent")

		spec.Name, spec.InodeLimit = "other-"+from, 9
		copied, err = b.Create(t.Context(), spec)
		require.NoError(t, err)
		require.EqualValues(t, 9, copied.InodeLimit)

		// Kubernetes retries a failing claim indefinitely, so a rejection must be cheap.
		b.tools.runs = nil
		spec.Name, spec.InodeLimit = "small-"+from, 1
		_, err = b.Create(t.Context(), spec)
		require.ErrorIs(t, err, ErrTooSmall)
		require.False(t, b.exists(spec.Name))

		spec.InodeLimit, spec.StorageClass = 0, "none"
		_, err = b.Create(t.Context(), spec)
		require.ErrorIs(t, err, ErrInvalid)
		require.NotContains(t, b.tools.runs, "Snapshot", "the spec is rejected before anything is copied")
	}
}
