//go:build packages

package suite

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
	"antler/services/mfs/protocol"
)

// Each test in this file shows a fault in the stock master, and then its absence in ours. If the first half fails after
// an update of MooseFS, its patch is no longer needed.

func TestFaultDivisionByZero(t *testing.T) {
	t.Parallel()

	if runtime.GOARCH != "amd64" {
		t.Skip("only x86 traps on a division by zero")
	}

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Build: testcluster.Stock})
	c.AwaitMaster()
	master.Stop()

	// The image's version follows its signature.
	path := filepath.Join(c.Data, "metadata.mfs")
	image, err := os.ReadFile(path)
	require.NoError(t, err)
	binary.BigEndian.PutUint64(image[8:], 2497)
	require.NoError(t, os.WriteFile(path, image, 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(c.Data, "changelog.0.mfs"), []byte("2497: 1|IDLE()\n2498: 1|IDLE()\n"), 0o600))

	master.Start()
	require.Equal(t, syscall.SIGFPE, master.Wait().Sys().(syscall.WaitStatus).Signal())
	master.Kill()

	master.Build = testcluster.Ours
	master.Start()
	require.GreaterOrEqual(t, c.AwaitMaster().MetaVersion, uint64(2499))
}

func TestFaultBadSessionID(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Build: testcluster.Stock})
	mount := c.Mount(testcluster.Options{Build: testcluster.Stock})
	mount.Run("mkdir kept")
	sessions, err := c.Client().Sessions(t.Context())
	require.NoError(t, err)
	require.Len(t, sessions, 1)

	// The image omits the closed session, and the changelog then removes it.
	require.NoError(t, syscall.Unmount(mount.Dir, syscall.MNT_DETACH))
	mount.Wait()
	testcluster.Await(t, "the session to close", func() bool {
		now, err := c.Client().Sessions(t.Context())

		return err == nil && !slices.ContainsFunc(now, func(s protocol.Session) bool { return s.Connected })
	})
	require.NoError(t, c.Client().Save(t.Context(), c.Addr(testcluster.MetaloggerPort)))
	ended, err := c.Client().EndSession(t.Context(), sessions[0].ID)
	require.NoError(t, err)
	require.True(t, ended)

	version := c.AwaitMaster().MetaVersion

	master.Kill()
	master.Start()
	require.False(t, master.Wait().Success())
	require.Contains(t, master.Output(), "Bad session id")
	master.Kill()

	master.Build = testcluster.Ours
	master.Start()
	require.GreaterOrEqual(t, c.AwaitMaster().MetaVersion, version)
	c.Mount(testcluster.Options{}).Run("test -d kept")
}

// TestFaultLockOfClosedSession saves the metadata just after a client that held a lock has closed its session.
func TestFaultLockOfClosedSession(t *testing.T) {
	t.Parallel()

	const tryExclusive, closeSession = uint8(3), uint8(6)

	for _, build := range []testcluster.Build{testcluster.Stock, testcluster.Ours} {
		t.Run(string(build), func(t *testing.T) {
			t.Parallel()

			c := testcluster.New(t)
			master := c.Master(testcluster.Options{Build: build})
			session := newRawSession(t, c, "locking", 0)
			session.send(rawOpenFiles, rootInode)
			session.call(rawFlock, rootInode, uint32(1), uint64(1), tryExclusive)
			session.send(rawRegister, registerBlob, closeSession, session.id)
			require.Equal(t, []byte{0}, session.receive(rawRegister+1))
			require.NoError(t, c.Client().Save(t.Context(), c.Addr(testcluster.MetaloggerPort)))

			master.Kill()
			master.Build = testcluster.Stock
			master.Start()

			if build == testcluster.Ours {
				c.AwaitMaster()

				return
			}

			require.False(t, master.Wait().Success())
			require.Contains(t, master.Output(), "lock on closed file")
		})
	}
}

// TestFaultReadDuringRegistration reads a chunk that the chunkserver has yet to list. A mount that is told "no copies"
// sleeps for 10 s before its next try. These mounts have no next try, so they fail instead.
func TestFaultReadDuringRegistration(t *testing.T) {
	t.Parallel()

	const masterAck, readChunk, readChunkReply = 104, 432, 433

	c := testcluster.New(t)
	master := c.Master(testcluster.Options{Build: testcluster.Stock})
	registration := c.Link(testcluster.ChunkserverPort)
	c.Chunkserver(testcluster.Options{MasterPort: registration.Port})
	writer := c.Mount(testcluster.Options{})
	c.AwaitChunkservers(1)
	writer.Run("echo content > file; sync file")

	// read restarts the master, and starts a read while the registration is stuck.
	read := func(options testcluster.Options) (*testcluster.Link, func() string) {
		master.Kill()
		registering := registration.Drop(masterAck)
		master.Build, master.Config = options.Build, options.Config
		master.Start()
		registering()

		link := c.Link(testcluster.ClientPort)
		mount := c.Mount(testcluster.Options{Build: testcluster.Stock, MasterPort: link.Port, Config: []string{"mfsioretries=1"}})

		return link, mount.Begin("cat file 2>&1 || true")
	}

	_, result := read(testcluster.Options{Build: testcluster.Stock})
	require.Contains(t, result(), "No such device or address")

	// A master that has just started holds the read.
	link, result := read(testcluster.Options{Config: []string{"ANTLER_CHUNKSERVER_WAIT_MS=600000"}})
	testcluster.Await(t, "the read", func() bool { return link.Seen(readChunk) > 0 })
	registration.Heal()
	require.Equal(t, "content\n", result())

	// Later it tells the mount to retry.
	link, _ = read(testcluster.Options{Config: []string{"ANTLER_CHUNKSERVER_WAIT_MS=0"}})
	testcluster.Await(t, "retries of the read", func() bool { return link.Seen(readChunkReply) >= 5 })
}
