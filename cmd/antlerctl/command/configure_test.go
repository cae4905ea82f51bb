package command

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

// Configure accepts any file, and reports it as applied to the check that follows.
func (*fakeNode) Configure(_ context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	return &antlerv1.ConfigureResponse{Node: "n2", InForce: request.Check}, nil
}

func TestConfigureWaitsUntilApplied(t *testing.T) {
	path := cluster(t)
	own := filepath.Join(filepath.Dir(path), "n2.yaml")

	code, out, errs := run(t, t.Context(), "", "-c", path, "node", "configure", own)
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "n2: configuration applied\n", out)
	require.Contains(t, errs, "n2: configuration written; restarting antlerd")

	code, out, errs = run(t, t.Context(), "", "-c", path, "node", "configure", own, "-o", "json")
	require.Equal(t, exitOK, code, errs)
	require.JSONEq(t, `{"node": "n2", "changed": true, "missing": ""}`, out)
}

func TestConfigureReadsAllFilesFirst(t *testing.T) {
	path := cluster(t)
	dir := filepath.Dir(path)
	photo := filepath.Join(t.TempDir(), "photo.jpg")
	require.NoError(t, os.WriteFile(photo, []byte("photo"), 0o600))

	for _, wrong := range []string{photo, path, filepath.Join(dir, "gone.yaml")} {
		code, out, errs := run(t, t.Context(), "", "-c", path, "node", "configure", filepath.Join(dir, "n2.yaml"), wrong)
		require.Equal(t, exitFailed, code)
		require.Empty(t, out)
		require.Contains(t, errs, "nothing was changed")
	}
}
