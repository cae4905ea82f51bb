package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKubeconfigSetRefusesLargeFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk.img")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Truncate(path, 1<<30))

	code, _, errs := run(t, t.Context(), "", "-c", cluster(t), "kubeconfig", "set", path)
	require.Equal(t, exitFailed, code)
	require.Contains(t, errs, "exceeds the limit of 1 MiB")
}
