package lab

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab/writecache"
)

// A power cut keeps all flushed and write-through data. Each other block is either written completely or unchanged.
func TestCachedDiskLosesOnlyUnflushedWrites(t *testing.T) {
	const blocks, cacheBlock = 64, writecache.BlockSize

	path, socket := filepath.Join(t.TempDir(), "disk"), filepath.Join(t.TempDir(), "socket")
	require.NoError(t, os.WriteFile(path, bytes.Repeat([]byte("."), blocks*cacheBlock), 0o600))

	disk, err := openCached(path, socket, rand.New(rand.NewPCG(1, 1)), new(atomic.Int64))
	require.NoError(t, err)

	conn, err := net.Dial("unix", socket)
	require.NoError(t, err)

	greeting := make([]byte, len(nbdGreeting)+8+4+nbdReserved)
	_, err = io.ReadFull(conn, greeting)
	require.NoError(t, err)
	require.EqualValues(t, blocks*cacheBlock, binary.BigEndian.Uint64(greeting[16:]))

	ask := func(kind, flags uint16, at int64, length int, data string) string {
		require.NoError(t, binary.Write(conn, binary.BigEndian, nbdRequest{nbdRequestMagic, flags, kind, 7, at, uint32(length)}))
		_, err := io.WriteString(conn, data)
		require.NoError(t, err)

		reply := make([]byte, 16)
		if kind == nbdRead {
			reply = make([]byte, 16+length)
		}

		_, err = io.ReadFull(conn, reply)
		require.NoError(t, err)
		require.Zero(t, binary.BigEndian.Uint32(reply[4:]), "NBD error code")

		return string(reply[16:])
	}

	// The first half is flushed. In the second half, every other block is written through, and the rest stay in the
	// cache.
	for n := range int64(blocks) {
		flags := uint16(0)

		if n == blocks/2 {
			ask(nbdFlush, 0, 0, 0, "")
		}

		if n >= blocks/2 && n%2 == 0 {
			flags = nbdFUA
		}

		ask(nbdWrite, flags, n*cacheBlock+512, 512, string(bytes.Repeat([]byte("x"), 512)))
	}

	ask(nbdZeros, 0, 3*cacheBlock, cacheBlock, "")
	require.Equal(t, ".x", ask(nbdRead, 0, 63*cacheBlock+511, 2, ""))
	require.Equal(t, "\x00", ask(nbdRead, 0, 3*cacheBlock+512, 1, ""))
	require.NoError(t, disk.powerCut())

	left, err := os.ReadFile(path)
	require.NoError(t, err)

	forgotten := 0

	for n := range blocks {
		switch written := left[n*cacheBlock+512]; {
		case n == 3:
			require.Zero(t, written)
		case n < blocks/2 || n%2 == 0:
			require.Equal(t, byte('x'), written, "block %d", n)
		case written == '.':
			forgotten++
		}

		if n != 3 {
			require.Equal(t, byte('.'), left[n*cacheBlock], "block %d", n)
		}
	}

	require.Positive(t, forgotten)
	require.Less(t, forgotten, blocks/4)
}
