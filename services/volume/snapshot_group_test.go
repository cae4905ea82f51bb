package volume

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func sourcesOf(volumes ...Volume) []Source {
	var out []Source
	for _, v := range volumes {
		out = append(out, Source{Volume: v.Name, ID: v.ID})
	}

	return out
}

func TestSnapshotGroupQuiescesOnce(t *testing.T) {
	b := newFixture(t)
	log, pages := b.create(t, "log"), b.create(t, "pages")
	b.writeFile(t, "log", "f", "1")
	b.writeFile(t, "pages", "f", "1")

	times := 0
	b.quiesce = func(do func() error) error {
		times++

		err := do()

		b.writeFile(t, "log", "f", "2")
		b.writeFile(t, "pages", "f", "2")

		return err
	}

	taken, err := b.CreateSnapshotGroup(t.Context(), "nightly", sourcesOf(pages, log))
	require.NoError(t, err)
	require.Equal(t, 1, times, "clients are quiesced once for the whole group")
	require.Len(t, taken, 2)
	require.Equal(t, []string{"log", "pages"}, []string{taken[0].Volume, taken[1].Volume})
	require.Equal(t, Group{"nightly", taken[0].Group.ID, 2}, taken[1].Group)
	require.Equal(t, "11", b.readFile(t, ".snapshots", "nightly.0", "data", "f")+b.readFile(t, ".snapshots", "nightly.1", "data", "f"))

	again, err := b.newStore("cluster-1").CreateSnapshotGroup(t.Context(), "nightly", sourcesOf(log, pages))
	require.NoError(t, err)
	require.Equal(t, taken, again, "idempotent")

	_, err = b.CreateSnapshotGroup(t.Context(), "nightly", sourcesOf(log))
	require.ErrorIs(t, err, ErrExists)

	all, err := b.ListSnapshots(t.Context())
	require.NoError(t, err)
	require.Equal(t, taken, all)

	require.ErrorIs(t, b.DeleteSnapshot(t.Context(), "nightly.0", taken[0].ID), ErrPrecondition)
	require.ErrorIs(t, b.DeleteSnapshotGroup(t.Context(), "nightly", "another"), ErrNotFound)
	require.NoError(t, b.DeleteSnapshotGroup(t.Context(), "nightly", taken[0].Group.ID))
	require.ErrorIs(t, b.DeleteSnapshotGroup(t.Context(), "nightly", taken[0].Group.ID), ErrNotFound)

	all, err = b.ListSnapshots(t.Context())
	require.NoError(t, err)
	require.Empty(t, all)
}

func TestIncompleteSnapshotGroupIsRecreated(t *testing.T) {
	b := newFixture(t)
	one, two := b.create(t, "one"), b.create(t, "two")

	first, err := b.CreateSnapshotGroup(t.Context(), "g", sourcesOf(one, two))
	require.NoError(t, err)

	// Simulate a power cut between the two renames.
	rename(t, b.path(".snapshots", "g.1"), b.path(".snapshots", ".creating-g.1"))

	all, err := b.ListSnapshots(t.Context())
	require.NoError(t, err)
	require.Empty(t, all, "an incomplete group is not listed")

	second, err := b.CreateSnapshotGroup(t.Context(), "g", sourcesOf(one, two))
	require.NoError(t, err)
	require.Len(t, second, 2)
	require.NotEqual(t, first[0].Group, second[0].Group)
}

func TestFailedQuiesceLeavesNoSnapshot(t *testing.T) {
	b := newFixture(t)
	one := b.create(t, "one")
	b.quiesce = func(do func() error) error { return errors.Join(do(), errors.New("n2 is unreachable")) }

	_, err := b.CreateSnapshotGroup(t.Context(), "g", sourcesOf(one))
	require.ErrorContains(t, err, "n2 is unreachable")

	_, err = b.CreateSnapshot(t.Context(), "s", "one", one.ID, nil)
	require.ErrorContains(t, err, "n2 is unreachable")

	_, err = b.Create(t.Context(), Spec{Name: "copy", Size: 10 << 20, Source: sourcesOf(one)[0]})
	require.ErrorContains(t, err, "n2 is unreachable")

	all, err := b.ListSnapshots(t.Context())
	require.NoError(t, err)
	require.Empty(t, all)
	require.False(t, b.exists("copy"))
}

func TestInvalidSnapshotGroupIsRejected(t *testing.T) {
	b := newFixture(t)
	one := b.create(t, "one")

	_, err := b.CreateSnapshot(t.Context(), "taken.0", "one", one.ID, nil)
	require.NoError(t, err)

	for name, c := range map[string]struct {
		group   string
		volumes []Source
		want    error
	}{
		"no volumes":          {"g", nil, ErrInvalid},
		"duplicate volume":    {"g", sourcesOf(one, one), ErrInvalid},
		"empty name":          {"", sourcesOf(one), ErrInvalid},
		"path as group name":  {"../g", sourcesOf(one), ErrInvalid},
		"name too long":       {strings.Repeat("g", MaxGroupName+1), sourcesOf(one), ErrInvalid},
		"unknown volume":      {"g", sourcesOf(Volume{Name: "none", ID: "x"}), ErrNotFound},
		"wrong volume ID":     {"g", sourcesOf(Volume{Name: "one", ID: "x"}), ErrNotFound},
		"member name taken":   {"taken", sourcesOf(one), ErrExists},
		"path as volume name": {"g", sourcesOf(Volume{Name: "../one", ID: "x"}), ErrInvalid},
		"too many volumes":    {"g", make([]Source, maxMembers+1), ErrInvalid},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := b.CreateSnapshotGroup(t.Context(), c.group, c.volumes)
			require.ErrorIs(t, err, c.want)
		})
	}
}

func rename(t *testing.T, from, to string) {
	t.Helper()
	require.NoError(t, os.Rename(from, to))
}
