package gen_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/compat"
	"antler/api/config"
	"antler/api/config/gen"
)

func TestReleasedClusterFileKeysExist(t *testing.T) {
	compat.Superset(t, "cluster-file-keys.txt", compat.YAMLKeys(gen.ClusterFile{}))
}

func TestReleasedSecretsLoad(t *testing.T) {
	secrets, err := gen.SecretsFor(compat.Path(""), "home", false, time.Time{})
	require.NoError(t, err)

	require.Equal(t, "7d1e7a52-3c0b-4f6e-9a41-5b8c2d9e0f13", secrets.ID)
	require.Equal(t, "test-client-password", secrets.Password)
	require.Equal(t, "test-admin-password", secrets.AdminPassword)
	require.Equal(t, "test-chunkserver-secret", secrets.ChunkserverSecret)
	require.Equal(t, config.Endpoint{Node: "n3", Address: "10.5.0.3:9440"}, secrets.Endpoints[2])

	_, err = gen.LoadCA(secrets.CACert, secrets.CAKey)
	require.NoError(t, err)

	written, err := yaml.Marshal(secrets)
	require.NoError(t, err)
	compat.Equal(t, "ca.yaml", written)
}

// The released cluster files and ca.yaml must yield the released node configuration, apart from the new key pair.
// minimal.yaml covers the defaults.
func TestReleasedClusterFilesGenerateSameConfiguration(t *testing.T) {
	issued := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

	secrets, err := gen.LoadSecrets(compat.Path("ca.yaml"))
	require.NoError(t, err)

	for _, name := range []string{"cluster", "minimal"} {
		file, err := gen.ParseClusterFile(compat.Read(t, name+".yaml"))
		require.NoError(t, err)

		files, err := gen.Generate(file, secrets, issued)
		require.NoError(t, err)

		released, err := config.LoadFile(compat.Path(name+"-n1.yaml"), issued)
		require.NoError(t, err)

		current := files.Nodes[0]
		current.PKI.Cert, current.PKI.Key = released.PKI.Cert, released.PKI.Key
		require.Equal(t, released, current, name)
	}
}
