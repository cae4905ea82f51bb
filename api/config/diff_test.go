package config_test

import (
	"net/netip"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/compat"
	"antler/api/config"
)

func loadReleasedNode(t *testing.T, name string) *config.Config {
	t.Helper()

	raw, err := os.ReadFile(compat.Path(name))
	require.NoError(t, err)

	cfg, err := config.Load(raw)
	require.NoError(t, err)

	return cfg
}

func TestDiffListsChangesAndHidesSecrets(t *testing.T) {
	last, next := loadReleasedNode(t, "n1.yaml"), loadReleasedNode(t, "n1.yaml")

	changes, err := last.Diff(next)
	require.NoError(t, err)
	require.Empty(t, changes)

	next.Cluster.Nodes[1].Address = netip.MustParseAddr("10.9.9.9")
	next.Cluster.Password, next.PKI.Key = "another-password", "another key"

	changes, err = last.Diff(next)
	require.NoError(t, err)
	require.Equal(t, []config.Change{
		{Path: "cluster.nodes[n2].address", From: last.Cluster.Nodes[1].Address.String(), To: "10.9.9.9"},
		{Path: "cluster.password", From: config.Hidden, To: config.Hidden},
		{Path: "pki.key", From: config.Hidden, To: config.Hidden},
	}, changes)
}

// Nodes of different versions compare their digests during an upgrade.
func TestClusterDigestIsStable(t *testing.T) {
	require.Equal(t, "33f09db8ad09ea2d", loadReleasedNode(t, "n1.yaml").Cluster.Digest())
}

func TestClusterDigestIgnoresSpelling(t *testing.T) {
	one, other := loadReleasedNode(t, "n1.yaml").Cluster, loadReleasedNode(t, "n1.yaml").Cluster

	one.Kubernetes.KubeletDir, other.Kubernetes.KubeletDir = "", config.DefaultKubeletDir
	one.Kubernetes.DeadNode.After, other.Kubernetes.DeadNode.After = 0, config.DefaultDeadAfter
	one.Metadata.Backup.Directory, other.Metadata.Backup.Directory = "", config.DefaultBackupDir

	slices.Reverse(other.Nodes[0].Roles)
	slices.Reverse(other.Nodes)
	slices.Reverse(other.Networks)
	slices.Reverse(other.Floating)
	require.Equal(t, one.Digest(), other.Digest())
	require.Equal(t, loadReleasedNode(t, "n1.yaml").Cluster.Nodes, one.Nodes, "Digest must not sort the caller's lists")

	other.Storage.Copies++
	require.NotEqual(t, one.Digest(), other.Digest())
}
