package client

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	antlerv1 "antler/api/antler/v1"
)

// imageSize spans more than one upload request.
const imageSize = uploadChunkSize + 5

func openTestImage() (*Image, error) {
	return &Image{
		Root:   "new",
		Header: &antlerv1.UpgradeRequest_Begin{RootSize: imageSize},
		Data:   io.NopCloser(bytes.NewReader(make([]byte, imageSize))),
	}, nil
}

// fakeNode returns scripted responses. It repeats the last one of each script.
type fakeNode struct {
	antlerv1.UnimplementedNodeServiceServer

	mu sync.Mutex
	// refusals is how many times Upgrade and Configure still fail with NOT_HEALTHY. Force bypasses them.
	refusals int
	// systems is the script of GetSystem. It advances only after an upload.
	systems  []*antlerv1.GetSystemResponse
	uploaded bool
	// configured is the script of Configure.
	configured []*antlerv1.ConfigureResponse
}

func (n *fakeNode) GetSystem(context.Context, *antlerv1.GetSystemRequest) (*antlerv1.GetSystemResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	system := n.systems[0]
	if n.uploaded && len(n.systems) > 1 {
		n.systems = n.systems[1:]
	}

	return system, nil
}

func (n *fakeNode) Upgrade(stream antlerv1.NodeService_UpgradeServer) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.refusals > 0 {
		n.refusals--

		return notHealthy("replica is resyncing")
	}

	progress := &antlerv1.UpgradeResponse{Step: "writing"}

	for {
		request, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}

		if err != nil {
			return err
		}

		progress.TotalBytes += request.GetBegin().GetRootSize()
		progress.DoneBytes += uint64(len(request.GetData()))
	}

	n.uploaded = true

	return errors.Join(stream.Send(progress), stream.Send(&antlerv1.UpgradeResponse{Done: true, Slot: "b"}))
}

func (n *fakeNode) Configure(_ context.Context, request *antlerv1.ConfigureRequest) (*antlerv1.ConfigureResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.refusals > 0 && !request.GetForce() && !request.GetCheck() {
		n.refusals--

		return nil, notHealthy("replica is resyncing")
	}

	reply := n.configured[0]
	if len(n.configured) > 1 {
		n.configured = n.configured[1:]
	}

	return reply, nil
}

func oldSystem() *antlerv1.GetSystemResponse {
	return &antlerv1.GetSystemResponse{BootId: "1", Slot: "a", Root: "old", Version: "v1"}
}

func newSystem() *antlerv1.GetSystemResponse {
	return &antlerv1.GetSystemResponse{BootId: "2", Slot: "b", Root: "new", Version: "v2"}
}

// record returns options that append every progress report and result to log.
func record[R any](log *[]any) Options[R] {
	return Options[R]{
		OnProgress: func(p Progress) { *log = append(*log, p) },
		OnResult: func(r R) error {
			*log = append(*log, r)

			return nil
		},
	}
}

func TestUpgradeOrderPutsActiveNodeLast(t *testing.T) {
	require.Equal(t, []string{"n2", "n3", "n1"}, upgradeOrder(&antlerv1.ClusterStatus{Nodes: []*antlerv1.NodeStatus{
		{Name: "n1", Serving: true}, {Name: "n2"}, {Name: "n3"},
	}}))
}

func TestUpgradeWaitsForHealthAndTrialBoot(t *testing.T) {
	trial := &antlerv1.GetSystemResponse{BootId: "2", Slot: "b", Root: "new", Trial: true, Missing: "no quorum"}
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{
		"n1": &fakeNode{refusals: 2, systems: []*antlerv1.GetSystemResponse{oldSystem(), trial, trial, newSystem()}},
		"n2": &fakeNode{systems: []*antlerv1.GetSystemResponse{newSystem()}},
		"n3": &fakeNode{systems: []*antlerv1.GetSystemResponse{newSystem()}},
	})

	var log []any

	require.NoError(t, c.Upgrade(t.Context(), openTestImage, record[UpgradeResult](&log)))
	require.Equal(t, []any{
		UpgradeResult{Node: "n2", Version: "v2", Slot: "b"},
		UpgradeResult{Node: "n3", Version: "v2", Slot: "b"},
		Progress{Stage: StageWaiting, Node: "n1", Detail: "replica is resyncing"},
		Progress{Stage: StageTransferring, Node: "n1", Detail: "writing", DoneBytes: imageSize, TotalBytes: imageSize},
		Progress{Stage: StageRebooting, Node: "n1", Slot: "b"},
		Progress{Stage: StageTrial, Node: "n1", Slot: "b", Detail: "no quorum"},
		UpgradeResult{Node: "n1", Version: "v2", Slot: "b", Changed: true},
	}, log)
}

func TestUpgradeStopsAtRollback(t *testing.T) {
	rolledBack := &antlerv1.GetSystemResponse{BootId: "3", Slot: "a", Version: "v1", LastUpgrade: "slot b did not boot"}
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{"n2": &fakeNode{systems: []*antlerv1.GetSystemResponse{oldSystem(), rolledBack}}})

	require.EqualError(t, c.Upgrade(t.Context(), openTestImage, UpgradeOptions{}), "n2: rolled back to slot a with version v1: slot b did not boot")
}

func TestUpgradeNodeErrors(t *testing.T) {
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{
		"n1": &fakeNode{refusals: 1, systems: []*antlerv1.GetSystemResponse{oldSystem()}},
		"n2": &fakeNode{systems: []*antlerv1.GetSystemResponse{{NotUpgradable: "use talosctl"}}},
		"n3": antlerv1.UnimplementedNodeServiceServer{},
	})

	require.True(t, HasReason(c.UpgradeNode(t.Context(), "n1", openTestImage, UpgradeOptions{}), ReasonNotHealthy))
	require.EqualError(t, c.UpgradeNode(t.Context(), "n2", openTestImage, UpgradeOptions{}), "n2: use talosctl")
	require.ErrorContains(t, c.UpgradeNode(t.Context(), "n3", openTestImage, UpgradeOptions{}), "n3: the installed version has only one slot")
	require.ErrorContains(t, c.UpgradeNode(t.Context(), "", openTestImage, UpgradeOptions{}), "no node name given")

	err := c.UpgradeNode(t.Context(), "n1", openTestImage, UpgradeOptions{Timeout: time.Nanosecond})
	require.Equal(t, codes.DeadlineExceeded, DecodeError(err).Code)
}

func TestConfigureAppliesActiveNodeLast(t *testing.T) {
	applied := &antlerv1.ConfigureResponse{InForce: true}
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{
		"n1": &fakeNode{refusals: 2, configured: []*antlerv1.ConfigureResponse{{RestartsMachine: true}, {}, {InForce: true, Missing: "no quorum"}, applied}},
		"n2": &fakeNode{configured: []*antlerv1.ConfigureResponse{applied}},
		"n3": &fakeNode{configured: []*antlerv1.ConfigureResponse{{}, applied}},
	})

	var log []any

	configs := []NodeConfig{{Node: "n1"}, {Node: "n3"}, {Node: "n2"}}
	require.NoError(t, c.Configure(t.Context(), configs, ConfigureOptions{Options: record[ConfigureResult](&log)}))
	require.Equal(t, []any{
		Progress{Stage: StageRestartingDaemon, Node: "n3"},
		ConfigureResult{Node: "n3", Changed: true},
		ConfigureResult{Node: "n2"},
		Progress{Stage: StageWaiting, Node: "n1", Detail: "replica is resyncing"},
		Progress{Stage: StageRebooting, Node: "n1"},
		ConfigureResult{Node: "n1", Changed: true},
	}, log)
}

func TestConfigureForceContinuesPastUnhealthyNode(t *testing.T) {
	now := time.Now()
	c := startCluster(t, map[string]antlerv1.NodeServiceServer{
		"n2": &fakeNode{refusals: 1, configured: []*antlerv1.ConfigureResponse{{RestartsMachine: true}, {InForce: true, Missing: "no quorum"}}},
	}).WithClock(func() time.Time {
		now = now.Add(healthyTimeout / 4)

		return now
	})

	var log []any

	require.NoError(t, c.Configure(t.Context(), []NodeConfig{{Node: "n2"}}, ConfigureOptions{Options: record[ConfigureResult](&log), Force: true}))
	require.Equal(t, []any{
		Progress{Stage: StageRebooting, Node: "n2"},
		ConfigureResult{Node: "n2", Changed: true, Missing: "no quorum"},
	}, log)
}

func TestParseNodeConfig(t *testing.T) {
	content, err := os.ReadFile(filepath.Join(generateConfig(t), "n2.yaml"))
	require.NoError(t, err)

	cfg, err := ParseNodeConfig(content)
	require.NoError(t, err)
	require.Equal(t, NodeConfig{Node: "n2", Content: content}, cfg)

	_, err = ParseNodeConfig([]byte("photo"))
	require.Error(t, err)
}
