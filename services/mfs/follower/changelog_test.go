package follower

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// changes returns the changelog lines from version first to last, each padded by the given number of bytes.
func changes(first, last uint64, padding int) string {
	var b strings.Builder
	for version := first; version <= last; version++ {
		fmt.Fprintf(&b, "%d: 1|SETXATTR(%s)\n", version, strings.Repeat("x", padding))
	}

	return b.String()
}

// countingLog counts the bytes that are read from it.
type countingLog struct {
	io.ReaderAt

	read int
}

func (c *countingLog) ReadAt(p []byte, offset int64) (int, error) {
	c.read += len(p)

	return c.ReaderAt.ReadAt(p, offset)
}

func section(log string) *io.SectionReader {
	return io.NewSectionReader(strings.NewReader(log), 0, int64(len(log)))
}

func TestSeekFindsEveryVersion(t *testing.T) {
	log := changes(10, 40, 1000) + changes(41, 43, 199_000) + changes(44, 90, 1000) + "9"

	for version := uint64(1); version < 100; version++ {
		offset, found, err := seek(section(log), version)
		require.NoError(t, err)
		require.Equal(t, version >= 10, found, version)
		require.True(t, offset == 0 || log[offset-1] == '\n', version)

		at, _ := versionOf([]byte(log[offset:]))
		require.LessOrEqual(t, at, max(version, 10))
	}

	_, found, err := seek(section(""), 1)
	require.NoError(t, err)
	require.False(t, found)
}

func TestSeekReadsOnlyTheEnd(t *testing.T) {
	text := changes(1, 100_000, 50)
	log := &countingLog{ReaderAt: strings.NewReader(text)}

	offset, found, err := seek(io.NewSectionReader(log, 0, int64(len(text))), 99_990)
	require.NoError(t, err)
	require.True(t, found)
	require.LessOrEqual(t, int64(len(text))-offset, int64(firstStep))
	require.LessOrEqual(t, log.read, firstStep)
}

func TestEachBatchPassesCompleteLines(t *testing.T) {
	complete := changes(1, 5000, 100) + changes(5001, 5003, 199_000)

	for torn, want := range map[string]error{"": nil, "5004: 1|SET": errTorn} {
		var got strings.Builder

		err := eachBatch(section(complete+torn), 0, func(lines []byte) error {
			require.EqualValues(t, '\n', lines[len(lines)-1])
			got.Write(lines)

			return nil
		})
		require.Equal(t, want, err)
		require.Equal(t, complete, got.String())
	}
}
