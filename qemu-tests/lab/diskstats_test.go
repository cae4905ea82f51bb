package lab

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseWritten(t *testing.T) {
	require.Equal(t, map[string]int64{"antler-state": 4096, "vdb": 0}, parseWritten("written=antler-state 8\n[   12.3] a kernel message\nwritten=vdb 0\n"))
}
