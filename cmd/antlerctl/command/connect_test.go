package command

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfigPathInHomeDirectory(t *testing.T) {
	home := t.TempDir()
	want := filepath.Join(home, ".antler", "config.yaml")
	require.NoError(t, os.Mkdir(filepath.Dir(want), 0o700))
	require.NoError(t, os.WriteFile(want, nil, 0o600))

	for _, variable := range []string{"HOME", "USERPROFILE"} {
		a := &app{Environment: Environment{Getenv: func(name string) string { return map[string]string{variable: home}[name] }}}

		path, err := a.configPath()
		require.NoError(t, err)
		require.Equal(t, want, path, variable)
	}
}
