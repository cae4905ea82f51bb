package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
	"antler/api/config/gen"
)

const root = "../.."

// The reference must list exactly the keys that the YAML decoder accepts, and describe each.
func TestEveryConfigurationKeyIsDescribed(t *testing.T) {
	types, err := parseTypes(root, "api/config", "api/config/gen")
	require.NoError(t, err)

	for name, value := range map[string]any{"gen.ClusterFile": gen.ClusterFile{}, "config.Config": config.Config{}, "config.Client": config.Client{}} {
		var keys []string

		for _, row := range types.keys(name, "") {
			keys = append(keys, strings.Trim(row[0], "`"))
			require.NotEmpty(t, row[2], "%s of %s needs a comment", row[0], name)
		}

		require.Equal(t, compat.YAMLKeys(value), keys)
	}
}

func TestTableEscapesMarkdown(t *testing.T) {
	p := &page{}
	p.table([][]string{{"`a<b`", "one|two\n<NODE>"}}, "Key", "Description")

	require.Equal(t, "\n| Key | Description |\n|-|-|\n| `a<b` | one\\|two &lt;NODE> |\n", p.String())
}

func TestStaleFindsChangedAndMissingPages(t *testing.T) {
	dir := t.TempDir()
	pages := map[string]*page{"changed.md": eventsPage(), "current.md": eventsPage(), "missing.md": eventsPage()}

	require.NoError(t, write(dir, pages))
	require.Empty(t, stale(dir, pages))

	pages["changed.md"].block("A new paragraph.")
	require.NoError(t, os.Remove(filepath.Join(dir, "missing.md")))
	require.Equal(t, []string{"changed.md", "missing.md"}, stale(dir, pages))
}
