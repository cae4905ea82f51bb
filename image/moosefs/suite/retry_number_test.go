//go:build packages

package suite

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs/testcluster"
)

// number announces the number of the next request, as in antler_request.h.
func (s *rawSession) number(n uint64) { s.send(0, uint32(0), "ANT1", n) }

// TestRetryNumberSurvivesHeldRequest lets a held request of the same connection run between a number and its request.
func TestRetryNumberSurvivesHeldRequest(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	c.Master(testcluster.Options{Config: []string{"ANTLER_CHUNKSERVER_COUNT_FILE=" + c.File("1"), "ANTLER_CHUNKSERVER_WAIT_MS=600000"}})
	s := newRawSession(t, c, "test", 0)
	s.send(rawWriteChunk, uint32(2), rootInode, uint32(0), uint8(0))

	for range 2 {
		s.number(7)
		time.Sleep(100 * time.Millisecond)
		s.mkdir("dir")
	}
}

func TestRetryDropsLateRequest(t *testing.T) {
	t.Parallel()

	c := testcluster.New(t)
	c.Master(testcluster.Options{})
	s := newRawSession(t, c, "test", 0)
	s.number(7 << 40)
	s.mkdir("current")

	s.number(7<<40 - 1)
	s.send(rawMkdir, uint32(1), rootInode, uint8(4), "late", uint16(0o755), uint16(0), uint32(0), uint32(1), uint32(0), uint8(0))

	// A number that is far lower comes from another mount.
	s.number(1)
	s.mkdir("other")
	require.Equal(t, "current\nother\n", c.Mount(testcluster.Options{}).Run("ls"))
}
