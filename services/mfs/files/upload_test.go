package files

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUpload(t *testing.T) {
	dir, backups := filepath.Join(t.TempDir(), "mfs [old]"), t.TempDir()
	put := func(name, content string) {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}

	require.NoError(t, os.Mkdir(dir, 0o700))

	_, err := ReadWhole(dir)
	require.ErrorContains(t, err, "no complete metadata file")

	put("metadata.mfs", "MFSM 2.0"+string([]byte{7: 5, 15: 9})+eofMark)
	put("changelog.0.mfs", "5: 1|IDLE()\n")

	source, err := ReadWhole(dir)
	require.NoError(t, err)
	require.True(t, source.Unclean(), "the master has run since it wrote metadata.mfs")

	name, err := KeepUpload("n1", backups, source.Fetch)
	require.NoError(t, err)
	require.True(t, IsUpload(name))

	_, err = KeepUpload("n1", backups, func(add func(string, []byte) error) error { return errors.Join(source.Fetch(add), context.Canceled) })
	require.ErrorIs(t, err, context.Canceled)
	require.NoDirExists(t, filepath.Join(backups, ".upload"))

	kept, err := ReadWhole(filepath.Join(backups, "import-0000000000000009-6"))
	require.NoError(t, err)
	require.EqualValues(t, 6, kept.Version)
	require.False(t, kept.Unclean())

	put("changelog.0.mfs", "7: 1|IDLE()\n")

	_, err = ReadWhole(dir)
	require.ErrorContains(t, err, "are missing")
}
