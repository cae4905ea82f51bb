package shutdown_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/host/shutdown"
)

// antler-going-down.service creates the file.
func TestReleasedShutdownFlagIsRecognized(t *testing.T) {
	run := t.TempDir()
	require.False(t, shutdown.InProgress(run))
	require.NoError(t, os.WriteFile(filepath.Join(run, "going-down"), nil, 0o600))
	require.True(t, shutdown.InProgress(run))
}
