package client

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

// releasedK3sServer reports its role only as a resource.
type releasedK3sServer struct{ *fakeNode }

func (releasedK3sServer) GetResources(context.Context, *antlerv1.GetResourcesRequest) (*antlerv1.GetResourcesResponse, error) {
	return &antlerv1.GetResourcesResponse{Resources: []*antlerv1.Resource{{Json: `{"role":"server","version":"v1.34.1+k3s1"}`}}}, nil
}

func TestUpgradeTakesK3sServersFirst(t *testing.T) {
	upgraded := func() *fakeNode { return &fakeNode{systems: []*antlerv1.GetSystemResponse{newSystem()}} }
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{"n1": releasedK3sServer{upgraded()}, "n2": upgraded(), "n3": upgraded()})

	var order []string

	require.NoError(t, c.Upgrade(t.Context(), openTestImage, UpgradeOptions{
		Status: &antlerv1.ClusterStatus{Nodes: []*antlerv1.NodeStatus{
			{Name: "n1", Alive: true, Serving: true},
			{Name: "n2", Alive: true},
			{Name: "n3", Alive: true, K3S: &antlerv1.K3S{Role: "server"}},
		}},
		OnResult: func(r UpgradeResult) error {
			order = append(order, r.Node)

			return nil
		},
	}))
	require.Equal(t, []string{"n3", "n1", "n2"}, order)
}
