package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestProfilesNeedOnlyDocumentedVariables(t *testing.T) {
	for arch, want := range map[string][]string{
		"amd64": {"installer-amd64"},
		"arm64": {"card-rpi_5", "card-rpi_generic", "installer-arm64", "installer-rpi_5", "installer-rpi_generic"},
	} {
		out := t.TempDir()
		require.NoError(t, writeProfiles(out, []string{arch}))
		paths, err := filepath.Glob(filepath.Join(out, "profiles", "*"))
		require.NoError(t, err)

		var names []string
		for _, path := range paths {
			content, err := os.ReadFile(path)
			require.NoError(t, err)
			name, raft := strings.CutSuffix(strings.TrimSuffix(filepath.Base(path), ".yaml"), "-raft")
			names = append(names, name)
			require.Equal(t, !raft, strings.Contains(string(content), "DRBD"), path)
			require.Contains(t, string(content), "  - ociPath: /extension/oci\n")
			require.Contains(t, string(content), "\narch: "+arch+"\n")
			os.Expand(string(content), func(variable string) string {
				require.Contains(t, []string{"DRBD", "OVERLAY"}, variable, path)
				return ""
			})
		}
		require.ElementsMatch(t, append(want, want...), names)
	}
}
