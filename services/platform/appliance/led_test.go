package appliance

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/services/platform/appliance/led"
)

// fakeClient returns a fixed status in place of antlerd.
type fakeClient struct {
	antlerv1.ClusterServiceClient
	cluster *antlerv1.ClusterStatus
	err     error
}

func (a fakeClient) GetStatus(context.Context, *antlerv1.GetStatusRequest, ...grpc.CallOption) (*antlerv1.GetStatusResponse, error) {
	return &antlerv1.GetStatusResponse{Cluster: a.cluster}, a.err
}

func TestLEDCondition(t *testing.T) {
	flag := filepath.Join(t.TempDir(), "refused")
	loadOK := func() (*config.Config, error) { return &config.Config{Node: config.Node{Name: "n1"}}, nil }
	loadFails := func() (*config.Config, error) { return nil, os.ErrNotExist }
	healthy := fakeClient{cluster: &antlerv1.ClusterStatus{
		Authority: &antlerv1.Authority{Quorum: true}, Serving: &antlerv1.Serving{Node: "n1"},
		Nodes: []*antlerv1.NodeStatus{{Name: "n1", Alive: true}},
	}}
	noQuorum := fakeClient{cluster: &antlerv1.ClusterStatus{}}
	unreachable := fakeClient{err: errors.New("connection refused")}

	require.Equal(t, led.Healthy, condition(t.Context(), flag, loadOK, healthy))
	require.Equal(t, led.Unhealthy, condition(t.Context(), flag, loadOK, noQuorum))
	require.Equal(t, led.Unhealthy, condition(t.Context(), flag, loadOK, unreachable))
	require.Equal(t, led.Unhealthy, condition(t.Context(), flag, loadFails, healthy))

	require.NoError(t, os.WriteFile(flag, nil, 0o644))
	require.Equal(t, led.Rejected, condition(t.Context(), flag, loadOK, healthy), "even if the node is healthy with its previous configuration")
}
