package protocol

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPendingCountsOnlyRequiredCopies(t *testing.T) {
	body := make([]byte, 1+2*4*matrixSide*matrixSide)

	// Goal, copies, and copies that are not marked: replaced, pending, the last copy, missing, and deleted.
	for _, chunk := range [][3]int{{2, 3, 2}, {2, 2, 1}, {3, 1, 0}, {2, 0, 0}, {0, 1, 0}} {
		for matrix, copies := range chunk[1:] {
			binary.BigEndian.PutUint32(body[1+4*((matrix*matrixSide+chunk[0])*matrixSide+copies):], 1)
		}
	}

	p, err := parsePlacement(body)
	require.NoError(t, err)
	require.Equal(t, []int{2, 2, 3}, []int{int(p.Pending), p.MinGoal, p.MaxGoal})

	_, err = parsePlacement(body[:len(body)-1])
	require.ErrorIs(t, err, errShort)
}

func TestTruncatedDiskListIsRejected(t *testing.T) {
	body := append([]byte{0, 36, 2, 'a', '/', diskFlagDamaged}, make([]byte, 32)...)

	disks, err := parseDisks(body)
	require.NoError(t, err)
	require.Equal(t, []Disk{{Path: "a/", Damaged: true}}, disks)

	for size := 1; size < len(body); size++ {
		_, err = parseDisks(body[:size])
		require.ErrorIs(t, err, errShort)
	}
}
