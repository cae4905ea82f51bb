package blockdev

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestBlankEnds(t *testing.T) {
	device := make([]byte, 4<<20)

	for _, c := range []struct {
		name  string
		at    int
		blank bool
	}{
		{"the first byte", 0, false},
		{"the last byte of the first mebibyte", 1<<20 - 1, false},
		{"the middle is not read", 2 << 20, true},
		{"the last byte", 4<<20 - 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			device[c.at] = 1
			defer func() { device[c.at] = 0 }()

			blank, err := blankEnds(bytes.NewReader(device), int64(len(device)))
			require.NoError(t, err)
			assert.Equal(t, c.blank, blank)
		})
	}
}

func TestZeroWhereNeeded(t *testing.T) {
	const size = 3*zeroStep + 512

	device := make([]byte, size)
	device[zeroStep+5] = 1
	device[size-1] = 1

	var zeroed [][2]int64

	err := zeroWhereNeeded(t.Context(), bytes.NewReader(device), size, func(offset, length int64) error {
		zeroed = append(zeroed, [2]int64{offset, length})

		return nil
	})
	require.NoError(t, err)
	assert.Equal(t, [][2]int64{{zeroStep, zeroStep}, {3 * zeroStep, 512}}, zeroed)
}

func TestSizeDoesNotOpenTakenDevice(t *testing.T) {
	device := Host{Taken: func(path string) string {
		return map[string]string{"/dev/vda": "is Talos's system disk"}[path]
	}}

	_, err := device.Size("/dev/vda")

	var taken *TakenError

	require.ErrorAs(t, err, &taken)
	require.Equal(t, "is Talos's system disk", taken.By)

	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))

	_, err = device.Size(file)
	require.ErrorContains(t, err, "not a block device", "a device that is not taken must be opened")
}
