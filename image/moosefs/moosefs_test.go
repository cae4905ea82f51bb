package moosefs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func files(contents map[string]string) fstest.MapFS {
	tree := fstest.MapFS{}
	for name, text := range contents {
		tree[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return tree
}

// The build replaces Debian's programs, so it would hide a fix in a newer package.
func TestSourceMatchesLockedPackages(t *testing.T) {
	locks, err := filepath.Glob("../packages*.lock")
	require.NoError(t, err)
	require.NotEmpty(t, locks)
	for _, lock := range locks {
		text, err := os.ReadFile(lock)
		require.NoError(t, err)
		// A suffix such as +b1 marks a rebuild of the same source.
		found := regexp.MustCompile(`(?m)^moosefs-master (\S+?)(\+b\d+)? `).FindSubmatch(text)
		require.NotNil(t, found, lock)
		require.Equal(t, DebianVersion, string(found[1]), "%s has another MooseFS: see docs/develop/moosefs.md", lock)
	}
}

func TestChangesAreNamedAndLicensed(t *testing.T) {
	valid := regexp.MustCompile(`^(patches/\d\d-[a-z0-9-]+\.patch|src/(master|chunkserver|mount|common)/antler_\w+\.[ch])$`)
	require.NoError(t, fs.WalkDir(changes, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || entry.Name() == "README.md" {
			return err
		}
		require.Regexp(t, valid, name)
		text, err := fs.ReadFile(changes, name)
		header, _, _ := strings.Cut(string(text), "\n--- ")
		require.True(t, strings.Contains(header, "SPDX-License-Identifier: GPL-2.0-only"), "%s has no licence line", name)
		return err
	}))
}

func TestApplyChanges(t *testing.T) {
	apply := func(second string) (string, error) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "f.c"), []byte("zero\none\ntwo\n"), 0o644))
		const head = "Reason.\n\n--- a/f.c\n+++ b/f.c\n@@ -1,2 +1,3 @@\n"
		return dir, applyChanges(t.Context(), files(map[string]string{
			"patches/10-first.patch": head + " one\n+hook\n two\n", "patches/20-second.patch": head + second, "src/master/antler_a.c": "",
		}), dir)
	}

	dir, err := apply(" hook\n+another\n two\n")
	require.NoError(t, err)
	require.FileExists(t, filepath.Join(dir, "antler/master/antler_a.c"))
	text, err := os.ReadFile(filepath.Join(dir, "f.c"))
	require.NoError(t, err)
	require.Equal(t, "zero\none\nhook\nanother\ntwo\n", string(text))

	_, err = apply(" changed\n+another\n two\n")
	require.ErrorContains(t, err, "apply patches/20-second.patch", "the context must match exactly")
}

func TestSources(t *testing.T) {
	tree := files(map[string]string{
		"mfsmaster/Makefile.am":    "other_SOURCES = other.c\nmfsmaster_SOURCES = \\\n\ta.c a.h \\\n\t../mfscommon/b.c\nlast_SOURCES = last.c\n",
		"mfsclient/Makefile.am":    "",
		"antler/master/antler_m.c": "", "antler/master/antler_m_test.c": "", "antler/common/antler_c.c": "", "antler/mount/antler_x.c": "",
	})
	found, err := programs[0].sources(tree)
	require.NoError(t, err)
	require.Equal(t, []string{"mfsmaster/a.c", "mfscommon/b.c", "antler/master/antler_m.c", "antler/common/antler_c.c"}, found)

	_, err = programs[2].sources(tree)
	require.ErrorContains(t, err, "does not list the sources of mfsmount")
}

func TestDownloadRejectsCorruptCache(t *testing.T) {
	cache := t.TempDir()
	require.NoError(t, replace(filepath.Join(cache, CachedArchive), []byte("other"), 0o644))
	_, err := download(t.Context(), cache)
	require.ErrorContains(t, err, "does not have the pinned SHA-256")
}

func TestInstallLeavesHardLinksAlone(t *testing.T) {
	built, root, stock := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "stock")
	require.NoError(t, os.WriteFile(stock, []byte("stock"), 0o755))
	for _, p := range programs {
		require.NoError(t, replace(filepath.Join(built, p.path), []byte("ours"), 0o700))
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, p.path)), 0o755))
		require.NoError(t, os.Link(stock, filepath.Join(root, p.path)))
	}
	require.NoError(t, install(built, root))

	for path, want := range map[string]string{
		stock: "stock", filepath.Join(root, Master): "ours", filepath.Join(root, Chunkserver): "ours", filepath.Join(root, Mount): "ours",
		filepath.Join(root, NoticePath): "GNU GENERAL PUBLIC LICENSE",
	} {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(text), want)
	}
}
