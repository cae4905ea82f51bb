package daemon

import (
	"os"
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
)

func TestExecutableMappingsIncludeCode(t *testing.T) {
	parts, err := executableMappings()
	require.NoError(t, err)

	code := 0

	for _, part := range parts {
		if part.Perms.Execute {
			code++
		}
	}

	require.NotZero(t, code, "no executable mapping")
}

func TestLockExecutable(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to exceed RLIMIT_MEMLOCK")
	}

	require.NoError(t, lockExecutable())

	self, err := procfs.Self()
	require.NoError(t, err)

	status, err := self.NewStatus()
	require.NoError(t, err)
	require.Positive(t, status.VmLck)
}
