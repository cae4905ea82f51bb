package chunks

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func tree(t *testing.T, content string, names ...string) string {
	t.Helper()

	root := t.TempDir()

	for _, name := range names {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(content), 0o600))
	}

	return root
}

func TestFind(t *testing.T) {
	for _, dir := range []string{".", "mfs", "var/lib/mfs/hdd [1]"} {
		root := tree(t, "", dir+"/.metaid", "home/notes")
		found, err := Find(root)
		require.NoError(t, err)
		require.Equal(t, filepath.Join(root, dir), found)
	}

	_, err := Find(tree(t, "", "a/.metaid", "b/.metaid"))
	require.ErrorContains(t, err, "several")

	root := t.TempDir()
	require.NoError(t, os.Symlink(tree(t, "", ".metaid"), filepath.Join(root, "link")))

	_, err = Find(root)
	require.ErrorContains(t, err, "no MooseFS chunk directory")
}

func TestWalkSkipsOtherFiles(t *testing.T) {
	const name = "chunk_100000000000002A_0000000B.mfs"

	var got []File

	require.NoError(t, Walk(tree(t, "", "2A/"+name, "2A/"+name+".old", "lost+found/"+name), func(f File) error {
		got = append(got, f)

		return nil
	}))
	require.Equal(t, []File{{0x100000000000002A, 11}}, got)
}

// image has the chunks 4, 2, 1 and 3 in version 5, of which 3 belongs to no file. The next ID is 10.
func image() string {
	u64 := func(n int) []byte { return binary.BigEndian.AppendUint64(nil, uint64(n)) }
	record := func(id int, flags, classes byte, rest int) []byte {
		return slices.Concat(u64(id), []byte{0x80, 0, 0, 5, 0, 0, 0, 0, flags, classes}, make([]byte, rest))
	}
	table := slices.Concat(u64(10), record(4, 0x80, 0, 1025), record(2, 0, 2, 9), record(1, 0, 1, 4), record(3, 0, 0, 0), make([]byte, 18))

	return string(slices.Concat(make([]byte, 24), []byte("SESS 1.0"), u64(3), []byte("abc"+section), u64(len(table)), table))
}

func TestTable(t *testing.T) {
	table, err := ReadTable(tree(t, image(), "image") + "/image")
	require.NoError(t, err)

	expectMissing := func(want uint64) {
		used, missing := table.Count()
		require.Equal(t, [2]uint64{3, want}, [2]uint64{used, missing})
	}

	for file, want := range map[File]Age{{1, 4}: Obsolete, {9, 1}: Obsolete, {1, 6}: Newer, {10, 1}: Newer} {
		require.Equal(t, want, table.Add(file), file)
	}

	expectMissing(3)
	require.Equal(t, Current, table.Add(File{1, 5}))

	// Three distinct parts of 4+n and seven of 8+n are not enough.
	for _, part := range []uint64{0x10, 0x11, 0x1C, 0x1C, 0x20, 0x21, 0x22, 0x23, 0x24, 0x25, 0x30} {
		table.Add(File{part<<56 | 2, 5})
		table.Add(File{part<<56 | 4, 5})
	}

	expectMissing(2)
	table.Add(File{0x12<<56 | 2, 5})
	table.Add(File{0x26<<56 | 4, 5})
	expectMissing(0)
}

func TestTruncatedTableIsRefused(t *testing.T) {
	for _, size := range []int{0, 43, 70, 500, len(image()) - 1} {
		_, err := ReadTable(tree(t, image()[:size], "image") + "/image")
		require.Error(t, err, size)
	}
}
