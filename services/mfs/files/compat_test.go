package files

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
)

// The released mfsmaster wrote the journal and the changelog, up to a simulated power cut. acknowledged.txt has
// the changes that it had acknowledged by then.
func TestReleasedJournalReplays(t *testing.T) {
	dir := t.TempDir()
	compat.Copy(t, "changelog.journal.gz", dir)
	changelog := compat.Copy(t, "changelog.0.mfs", dir)
	require.Less(t, len(compat.Read(t, "changelog.0.mfs")), len(compat.Read(t, "acknowledged.txt")))

	require.NoError(t, MakeJournal(dir), "keeps a journal of the released size")
	require.NoError(t, ReplayJournal(dir))
	compat.EqualFile(t, "acknowledged.txt", changelog)

	require.NoError(t, RetireJournal(dir))
	compat.EqualFile(t, "changelog.journal.gz", filepath.Join(dir, "changelog.notes"))
}

// Backups have no manifest: they hold MooseFS's own files, and their directory names are Antler's whole format.
func TestReleasedMetadataDirectoriesAreFound(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"replica/mfs", "replica/saved-1", "metalogger", "metalogger-3", "backups/20260301T120000Z-n1"} {
		require.NoError(t, os.MkdirAll(filepath.Join(root, dir), 0o700))
	}

	places := Paths{
		Node: "n1", Data: filepath.Join(root, "replica/mfs"), SavedIn: filepath.Join(root, "replica"),
		Metalogger: filepath.Join(root, "metalogger"), Backups: []string{filepath.Join(root, "backups")},
	}

	var names []string
	for _, source := range places.Sources() {
		names = append(names, source.Name)
	}

	require.ElementsMatch(t,
		[]string{"n1/replica", "n1/saved-1", "n1/metalogger", "n1/metalogger-until-3", "n1/backup-20260301T120000Z-n1"}, names)
	require.Equal(t, places.Metalogger+"-3", MetaloggerPath(places.Metalogger, 0))
	require.Equal(t, ".restored", restoredName)

	newest, err := Backups{Dir: places.Backups[0], Paths: places}.Newest()
	require.NoError(t, err)
	require.Equal(t, time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC), newest)
}
