package gen_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config/gen"
)

func writtenSecrets(t *testing.T) (secrets *gen.Secrets, path string, raw []byte) {
	t.Helper()

	dir := t.TempDir()
	secrets = write(t, dir, small).Secrets
	path = filepath.Join(dir, gen.SecretsFile)

	raw, err := os.ReadFile(path)
	require.NoError(t, err)

	return secrets, path, raw
}

func TestSecretsForNamesDeletedKey(t *testing.T) {
	_, path, raw := writtenSecrets(t)

	for _, key := range []string{"cluster", "id", "password", "adminPassword", "chunkserverSecret"} {
		require.NoError(t, os.WriteFile(path, regexp.MustCompile(`(?m)^`+key+`:.*\n`).ReplaceAll(raw, nil), 0o600))

		_, err := gen.SecretsFor(filepath.Dir(path), "home", false, now())
		require.ErrorContains(t, err, path+" is damaged: "+key)
		require.ErrorContains(t, err, "restore it from a backup")

		_, err = gen.LoadSecrets(path)
		require.NoError(t, err, "a client certificate does not need %s", key)
	}
}

// Only the endpoints may be lost, because the cluster file restores them.
func TestTruncatedSecretsAreRefusedOrComplete(t *testing.T) {
	want, path, raw := writtenSecrets(t)

	for size := range len(raw) {
		require.NoError(t, os.WriteFile(path, raw[:size], 0o600))

		got, err := gen.SecretsFor(filepath.Dir(path), "home", false, now())
		if err != nil {
			require.ErrorContains(t, err, path+" is damaged: ", size)
			require.ErrorContains(t, err, "restore it from a backup", size)

			continue
		}

		got.Endpoints = want.Endpoints
		require.Equal(t, want, got, size)
	}
}
