package atomicfile_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/services/host/atomicfile"
)

func TestWrite(t *testing.T) {
	for name, write := range map[string]func(string, []byte, fs.FileMode) error{
		"durable": atomicfile.Write, "volatile": atomicfile.WriteVolatile,
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")

			require.NoError(t, os.WriteFile(path+".new", []byte("left by an interrupted write"), 0o600))
			require.NoError(t, write(path, []byte("first"), 0o600))
			require.NoFileExists(t, path+".new")

			// A directory at the temporary name makes the next write fail.
			require.NoError(t, os.Mkdir(path+".new", 0o700))
			require.Error(t, write(path, []byte("second"), 0o600))

			content, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, "first", string(content))
		})
	}
}
