package volume

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestTrashSelectionMatchesWholeComponents(t *testing.T) {
	selection, err := TrashSelection{Volume: "db", Paths: []string{"./logs/"}}.normalize()
	require.NoError(t, err)

	truncated := ("volumes/db/data/logs/" + strings.Repeat("x", maxTrashPath))[:maxTrashPath]

	for path, want := range map[string]bool{
		"volumes/db/data/logs": true, "volumes/db/data/logs/a": true,
		"volumes/db/data/logs2/a": false, "volumes/db2/data/logs/a": false, "logs/a": false, truncated: false,
	} {
		_, got := selection.match(TrashFile{Path: path})
		require.Equal(t, want, got, path)
	}
}

// An unset shell variable must not select everything.
func TestTrashSelectionRejectsVagueInput(t *testing.T) {
	for _, selection := range []TrashSelection{
		{}, {Volume: "db", All: true}, {Volume: "*"}, {Volume: "db", Paths: []string{""}}, {Volume: "db", Paths: []string{"a/.."}},
	} {
		_, err := selection.normalize()
		require.ErrorIs(t, err, ErrInvalid)
	}
}

func TestTrashRestoreFollowsNoLink(t *testing.T) {
	data := t.TempDir()
	require.NoError(t, os.Symlink(t.TempDir(), data+"/link"))
	require.ErrorIs(t, restoreFile(t.Context(), nil, openDir(t, data), "link", TrashFile{}), unix.EEXIST)
	require.ErrorIs(t, restoreFile(t.Context(), nil, openDir(t, data), "link/a", TrashFile{}), unix.ENOTDIR)
}
