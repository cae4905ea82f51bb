package main

import (
	"os"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestAllowed(t *testing.T) {
	for _, tc := range []struct {
		pkg, imported string
		want          bool
	}{
		{"services/metadata", "api/resources", true},
		{"services/metadata", "services/host/process", true},
		{"services/replication", "services/replication/drbd", true},
		{"services/metadata", "services/replication", false},
		{"services/new", "services/authority", false},
		{"services/volumes", "services/volume", true},
		{"services/metadata", "services/volumes", false},
		{"services/volume", "services/mfs/files", false},
		{"services/platform/talos", "services/platform/appliance", false},
		{"services/authority/fsm", "api/resources", false},
		{"api/client", "services/host/wait", false},
		{"cmd/antlerd", "services/server", false},
		{"image/flash", "services/platform/appliance/bootconfig", false},
	} {
		require.Equal(t, tc.want, allowed(tc.pkg, tc.imported), "%s imports %s", tc.pkg, tc.imported)
	}
}

// The rules must never let two service directories depend on each other.
func TestRulesAllowNoMutualImports(t *testing.T) {
	entries, err := os.ReadDir("../../services")
	require.NoError(t, err)

	var dirs []string
	for _, entry := range entries {
		dirs = append(dirs, "services/"+entry.Name())
	}

	for _, r := range rules {
		dirs = append(append(dirs, r.dir), r.allow...)
	}

	for _, a := range dirs {
		for _, b := range dirs {
			if !within(a, ruleFor(b).dir) && !within(b, ruleFor(a).dir) {
				require.False(t, allowed(a, b) && allowed(b, a), "%s and %s may import each other", a, b)
			}
		}
	}
}

func TestCheckNamesFileAndLine(t *testing.T) {
	source := &fstest.MapFile{Data: []byte("//go:build vm\n\npackage metadata\n\nimport (\n\t\"fmt\"\n\tr \"antler/services/replication\"\n)\n")}

	violations, err := check(fstest.MapFS{
		"services/metadata/a.go": source, "services/metadata/a_test.go": source, "build/services/metadata/a.go": source,
	})
	require.NoError(t, err)
	require.Equal(t, []string{"services/metadata/a.go:7:2: services/metadata must not import services/replication"}, violations)
}
