package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGenConfigPrintsWarnings(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.yaml")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(clusterFile, "/24", "/2", 1)), 0o600))

	code, _, errs := run(t, t.Context(), "", "gen", "config", path, "-o", filepath.Join(dir, "out"))
	require.Zero(t, code, errs)
	require.Regexp(t, `Warning: cluster file .*: line \d+: floating\[0\]: .* lets every host from 0.0.0.0 to 63.255.255.255 mount`, errs)
}
