//go:build packages

// Package suite tests Antler's build of MooseFS with real processes on the build host: "make test-moosefs".
package suite

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/image/moosefs"
	"antler/image/moosefs/testcluster"
)

func TestMain(m *testing.M) { testcluster.Main(m) }

// TestC runs each src/DIR/NAME_test.c under ASan and UBSan, in an empty working directory.
func TestC(t *testing.T) {
	t.Parallel()

	sources, err := filepath.Glob("../src/*/*_test.c")
	require.NoError(t, err)

	for _, source := range sources {
		name := strings.TrimSuffix(strings.TrimPrefix(source, "../src/"), "_test.c")
		t.Run(name, func(t *testing.T) {
			argv := testcluster.HostArgv(t, filepath.Join(testcluster.Sanitized.Root(), moosefs.UnitTestDir, name))
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			cmd.Dir = t.TempDir()
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
		})
	}
}
