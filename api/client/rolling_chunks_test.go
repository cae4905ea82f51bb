package client

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

// releasedStorageNode is a node of the first release in a cluster with chunkservers.
type releasedStorageNode struct {
	*fakeNode
	antlerv1.UnimplementedClusterServiceServer

	storage string
}

func (releasedStorageNode) GetStatus(context.Context, *antlerv1.GetStatusRequest) (*antlerv1.GetStatusResponse, error) {
	return &antlerv1.GetStatusResponse{Cluster: &antlerv1.ClusterStatus{
		Serving: &antlerv1.Serving{Node: "n1"}, Space: &antlerv1.Space{ChunkserversExpected: 3},
		Nodes: []*antlerv1.NodeStatus{{Name: "n1", Roles: []string{"chunkserver"}}},
	}}, nil
}

func (n releasedStorageNode) GetResources(context.Context, *antlerv1.GetResourcesRequest) (*antlerv1.GetResourcesResponse, error) {
	return &antlerv1.GetResourcesResponse{Resources: []*antlerv1.Resource{{Json: n.storage}}}, nil
}

func TestUpgradeChecksChunksForReleasedNode(t *testing.T) {
	for storage, refused := range map[string]bool{`{"settled":true}`: false, `{"settled":true,"endangered":1}`: true, `{}`: true} {
		node := releasedStorageNode{fakeNode: &fakeNode{systems: []*antlerv1.GetSystemResponse{oldSystem(), newSystem()}}, storage: storage}

		err := startCluster(t, map[string]antlerv1.NodeServiceServer{"n1": node}).UpgradeNode(t.Context(), "n1", openTestImage, UpgradeOptions{})
		require.Equal(t, refused, HasReason(err, ReasonNotHealthy), storage)
		require.Equal(t, refused, err != nil, storage)
	}
}
