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

// TestBuildsDiffer shows that the harness runs the build that a test asks for.
func TestBuildsDiffer(t *testing.T) {
	t.Parallel()

	for program, flag := range map[string]string{"mfsmaster": "-v", "mfschunkserver": "-v", "mfsmount": "--version"} {
		for _, build := range []testcluster.Build{testcluster.Sanitized, testcluster.Ours, testcluster.Stock} {
			argv := testcluster.Argv(t, build, program, flag)
			cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
			cmd.Env = []string{"ASAN_OPTIONS=detect_leaks=0"}
			out, err := cmd.CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Equal(t, build != testcluster.Stock, strings.Contains(string(out), "modified by Antler"), "%s %s: %s", build, program, out)
		}
	}
}
