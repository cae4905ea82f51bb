//go:build packages

package suite

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

const (
	filesPerDirectory = 1000
	benchFileSize     = 4096
	// emptyChunkSize is a chunk file's header and checksums. Without data blocks, the chunk reads as zeros.
	emptyChunkSize = 8192
	// chunkDirectories is the number of subdirectories on a chunkserver's disk.
	chunkDirectories = 256
)

func benchFile(n int) string { return fmt.Sprintf("d%d/f%d", n/filesPerDirectory, n) }

// synthesizeImage fills the cluster's metadata with files, of which the first ones have a chunk each. It replays a
// changelog, because creating a million files through a mount takes many minutes.
func synthesizeImage(tb testing.TB, c *testcluster.Cluster, files, chunks int) {
	path := filepath.Join(c.Data, "changelog.0.mfs")
	file, err := os.Create(path)
	require.NoError(tb, err)
	defer file.Close()

	out, version, at := bufio.NewWriter(file), 0, time.Now().Add(-time.Hour).Unix()
	change := func(format string, args ...any) {
		version++
		fmt.Fprintf(out, "%d: %d|%s\n", version, at, fmt.Sprintf(format, args...))
	}
	change("SETMETAID(%d)", at<<32)
	for n, inode, directory := 0, 1, 0; n < files; n++ {
		if n%filesPerDirectory == 0 {
			inode++
			directory = inode
			change("CREATE(1,d%d,2,493,0,0,0,0):%d", n/filesPerDirectory, inode)
		}
		inode++
		change("CREATE(%d,f%d,1,420,0,0,0,0):%d", directory, n, inode)
		if n < chunks {
			change("WRITE(%d,0,1,1):%d", inode, n+1)
			change("LENGTH(%d,%d,1)", inode, benchFileSize)
			change("UNLOCK(%d)", n+1)
		}
	}
	require.NoError(tb, out.Flush())
	restoreImage(tb, c, testcluster.Ours, c.Data)

	// Leave only the image, as after a save.
	for _, name := range []string{path, filepath.Join(c.Data, "metadata.mfs.back.1")} {
		require.NoError(tb, os.RemoveAll(name))
	}
}

func chunkFile(disk string, id int) string {
	return filepath.Join(disk, fmt.Sprintf("%02X/chunk_%016X_00000001.mfs", id%chunkDirectories, id))
}

func newDisk(tb testing.TB) string {
	disk := tb.TempDir()
	for i := range chunkDirectories {
		require.NoError(tb, os.Mkdir(filepath.Dir(chunkFile(disk, i)), 0o755))
	}
	return disk
}

// synthesizeChunks returns a disk with the chunks of synthesizeImage.
func synthesizeChunks(tb testing.TB, chunks int) string {
	disk := newDisk(tb)
	for id := 1; id <= chunks; id++ {
		header := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64([]byte("MFSC 1.1"), uint64(id)), 1)
		require.NoError(tb, os.WriteFile(chunkFile(disk, id), header, 0o600))
		require.NoError(tb, os.Truncate(chunkFile(disk, id), emptyChunkSize))
	}
	return disk
}

// linkChunks returns another disk with the same chunks. They are only read, so hard links do.
func linkChunks(tb testing.TB, from string, chunks int) string {
	disk := newDisk(tb)
	for id := 1; id <= chunks; id++ {
		require.NoError(tb, os.Link(chunkFile(from, id), chunkFile(disk, id)))
	}
	return disk
}
