package gen_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/compat"
	"antler/api/config/gen"
)

// keyPaths returns the paths of all keys in a decoded YAML value, in the notation of the released key lists.
func keyPaths(prefix string, value any) []string {
	var paths []string

	switch value := value.(type) {
	case []any:
		for _, item := range value {
			paths = append(paths, keyPaths(prefix+"[]", item)...)
		}
	case map[string]any:
		for key, item := range value {
			path := strings.TrimPrefix(prefix+"."+key, ".")
			paths = append(append(paths, path), keyPaths(path, item)...)
		}
	}

	return paths
}

func marshaledKeys(t *testing.T, value any) []string {
	t.Helper()

	raw, err := yaml.Marshal(value)
	require.NoError(t, err)

	var decoded any
	require.NoError(t, yaml.Unmarshal(raw, &decoded))

	paths := keyPaths("", decoded)
	require.NotEmpty(t, paths)

	return paths
}

// The release rejects unknown keys, even with an empty value.
func TestUnsetNewKeysAreOmitted(t *testing.T) {
	secrets, err := gen.LoadSecrets(compat.Path("ca.yaml"))
	require.NoError(t, err)

	var releasedSecrets any
	require.NoError(t, yaml.Unmarshal(compat.Read(t, "ca.yaml"), &releasedSecrets))

	released := func(list string) []string { return strings.Fields(string(compat.Read(t, list))) }

	for _, name := range []string{"cluster.yaml", "minimal.yaml"} {
		file, err := gen.ParseClusterFile(compat.Read(t, name))
		require.NoError(t, err)
		require.Subset(t, released("cluster-file-keys.txt"), marshaledKeys(t, file), name)

		files, err := gen.Generate(file, secrets, time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC))
		require.NoError(t, err)
		require.Subset(t, keyPaths("", releasedSecrets), marshaledKeys(t, files.Secrets), name)
		require.Subset(t, released("../../../testdata/v1/client-keys.txt"), marshaledKeys(t, files.Admin), name)

		for _, node := range files.Nodes {
			require.Subset(t, released("../../../testdata/v1/node-keys.txt"), marshaledKeys(t, node), name)
		}
	}
}
