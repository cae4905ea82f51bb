package containers

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestClearBundle(t *testing.T) {
	bundle := filepath.Join(t.TempDir(), "mfsmaster")
	require.NoError(t, clearBundle(bundle), "a missing bundle is not an error")

	require.NoError(t, os.MkdirAll(filepath.Join(bundle, "rootfs"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(bundle, "config.json"), []byte("{}"), 0o600))
	require.NoError(t, clearBundle(bundle))
	assert.NoDirExists(t, bundle)
}

// A file system mounted in the bundle must not be deleted.
func TestClearBundleIsNotRecursive(t *testing.T) {
	bundle := filepath.Join(t.TempDir(), "mfsmaster")
	mounted := filepath.Join(bundle, "rootfs", "usr")
	require.NoError(t, os.MkdirAll(mounted, 0o700))
	require.Error(t, clearBundle(bundle))
	assert.DirExists(t, mounted)
}
