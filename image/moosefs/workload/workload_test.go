package workload

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func localDir(t *testing.T) string {
	dir := t.TempDir()
	if err := unix.Setxattr(dir, attribute, nil, 0); errors.Is(err, unix.ENOTSUP) {
		t.Skip("the temporary directory has no extended attributes")
	}
	return dir
}

func TestModelMatchesLocalFileSystem(t *testing.T) {
	dir := localDir(t)
	w := Start(dir, 2, 1)
	for w.Operations() < 1000 {
		require.NoError(t, w.Await(t.Context()))
	}
	require.Empty(t, w.Stop())

	stray := filepath.Join(workerDir(dir, 1), "1", "a", "0")
	require.NoError(t, os.RemoveAll(stray))
	require.NoError(t, os.WriteFile(stray, []byte("stray"), 0o600))
	require.Len(t, w.Verify(dir), 1)
}

func TestReportsFailedOperations(t *testing.T) {
	dir := localDir(t)
	w := Start(dir, 1, 1)
	require.NoError(t, os.Rename(workerDir(dir, 0), filepath.Join(dir, "moved")))
	require.NoError(t, w.Await(t.Context()))
	require.ErrorContains(t, errors.Join(w.Stop()...), "no such file or directory")
}

func TestReportsFailedStart(t *testing.T) {
	w := Start(os.DevNull, 1, 1)
	require.ErrorContains(t, w.Await(t.Context()), "not a directory")
	require.Len(t, w.Stop(), 1)
}
