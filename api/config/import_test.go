package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestImportedStore(t *testing.T) {
	c := &Config{
		Cluster: Cluster{Metadata: Metadata{Replication: ReplicationRaft}, Nodes: []Member{{Name: "n1", Roles: []Role{RoleMetadata, RoleChunkserver}}}},
		Node:    Node{Name: "n1", Chunks: []ChunkStore{{Device: "/dev/vdb", Import: true}, {Device: "/dev/vdc"}}},
	}
	require.Equal(t, ReplicaLocation{Device: "/dev/vdc"}, c.ReplicaLocation())

	for _, await := range []bool{false, true} {
		var problems Problems

		c.Cluster.Metadata.AwaitRestore = await
		c.validateImports(&problems)
		require.Equal(t, await, problems.err() == nil)
	}
}
