package gen

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestUnchangedFileBecomesPrivate(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows has no permission bits")
	}

	file, link, content := filepath.Join(t.TempDir(), SecretsFile), filepath.Join(t.TempDir(), SecretsFile), []byte("key")
	require.NoError(t, os.WriteFile(file, content, 0o600))
	require.NoError(t, os.Symlink(file, link))

	for _, path := range []string{file, link} {
		for before, want := range map[os.FileMode]os.FileMode{0o644: 0o600, 0o777: 0o600, 0o440: 0o400, 0o400: 0o400} {
			require.NoError(t, os.Chmod(file, before))
			require.NoError(t, writeFile(path, content))

			info, err := os.Stat(file)
			require.NoError(t, err)
			require.Equal(t, want, info.Mode().Perm(), "%s with mode %o", path, before)
		}
	}

	_, err := os.Readlink(link)
	require.NoError(t, err)
}
