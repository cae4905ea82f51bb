package appliance

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
)

// etcdCluster returns a node's configuration in a cluster with the servers n1 to n3 and the agent n4.
func etcdCluster(name string) *config.Config {
	cfg := &config.Config{Node: config.Node{Name: name, K3s: config.K3s{Role: config.K3sAgent, Token: "t"}}}
	cfg.Cluster.K3sServers = []string{"n1", "n2", "n3"}

	for i := range byte(4) {
		cfg.Cluster.Nodes = append(cfg.Cluster.Nodes, config.Member{Name: fmt.Sprintf("n%d", i+1), Address: netip.AddrFrom4([4]byte{10, 5, 0, i + 1})})
	}

	if cfg.IsEtcdServer() {
		cfg.Node.K3s.Role = config.K3sServer
	}

	return cfg
}

// serverStates returns a status from one datastore for each server. "+" marks a ready server, and "?" a silent one.
func serverStates(states ...string) *antlerv1.ClusterStatus {
	status := &antlerv1.ClusterStatus{}

	for i, state := range states {
		node := &antlerv1.NodeStatus{Name: fmt.Sprintf("n%d", i+1)}
		if datastore, ready := strings.CutSuffix(state, "+"); state != "?" {
			node.K3S = &antlerv1.K3S{Role: "server", Datastore: datastore, Ready: ready}
		}

		status.Nodes = append(status.Nodes, node)
	}

	return status
}

func TestDecideJoin(t *testing.T) {
	for _, tc := range []struct{ node, own, states, want string }{
		{"n1", "none", "none none none", "create"},
		{"n2", "none", "none none none", "waiting for n1 to create"},
		{"n2", "none", "etcd+ none none", "https://10.5.0.1:6443"},
		// n1 has a new card.
		{"n1", "none", "none etcd etcd+", "https://10.5.0.3:6443"},
		{"n1", "none", "none etcd etcd", "waiting to join the existing cluster"},
		{"n1", "none", "none none ?", "no answer from n3"},
		{"n1", "removed", "removed none none", "waiting to join the existing cluster"},
		{"n1", "removed", "removed etcd+ etcd+", "https://10.5.0.2:6443"},
		// n2 was the single server.
		{"n1", "none", "none sqlite+ none", "waiting for n2 to create"},
		{"n2", "sqlite", "none sqlite none", "create"},
		{"n2", "sqlite", "sqlite+ sqlite none", "n1, n2 store different Kubernetes clusters"},
		{"n2", "sqlite", "etcd+ sqlite none", "n1, n2 store different Kubernetes clusters"},
		{"n4", "none", "? etcd+ etcd+", "https://10.5.0.2:6443"},
		{"n4", "none", "none sqlite+ none", "https://10.5.0.2:6443"},
		{"n4", "none", "none none none", "waiting for a k3s server"},
	} {
		join, err := decideJoin(etcdCluster(tc.node), tc.own, serverStates(strings.Fields(tc.states)...))

		switch {
		case tc.want == "create":
			require.Equal(t, k3sJoin{ClusterInit: true}, join, tc)
		case strings.HasPrefix(tc.want, "https:"):
			require.Equal(t, k3sJoin{Server: tc.want}, join, tc)
		default:
			require.ErrorContains(t, err, tc.want, tc)
		}
	}
}

// In every combination of states, at most one server creates a cluster, and none if a cluster exists or may exist.
func TestNoSecondClusterIsCreated(t *testing.T) {
	all := []string{"?", "none", "none+", "sqlite", "sqlite+", "etcd", "etcd+", "removed"}

	for n := range len(all) * len(all) * len(all) {
		states := []string{all[n%len(all)], all[n/len(all)%len(all)], all[n/len(all)/len(all)]}
		creators := 0

		for i, state := range states {
			join, _ := decideJoin(etcdCluster(fmt.Sprintf("n%d", i+1)), strings.TrimRight(state, "+?"), serverStates(states...))
			if join.ClusterInit {
				creators++

				require.NotRegexp(t, `\?|etcd|removed`, strings.Join(states, " "))
			}
		}

		require.LessOrEqual(t, creators, 1, states)
	}
}

func TestJoinK3sFollowsTheDisk(t *testing.T) {
	root, cfg := t.TempDir(), etcdCluster("n1")
	db := filepath.Join(root, constants.K3sDataDir, "server/db")

	// start answers with each status in turn, where nil is an error, and returns the drop-in and the log.
	start := func(statuses ...*antlerv1.ClusterStatus) (string, string) {
		var log strings.Builder

		sleep := func(context.Context, time.Duration) error {
			require.FileExists(t, filepath.Join(root, k3sWaitFile))

			statuses = statuses[1:]

			return nil
		}

		require.NoError(t, joinK3s(t.Context(), cfg, root, &log, sleep, func(context.Context) (*antlerv1.ClusterStatus, error) {
			require.NotEmpty(t, statuses, "k3s must not wait any longer")

			if statuses[0] == nil {
				return nil, errors.New("no socket")
			}

			return statuses[0], nil
		}))
		require.NoFileExists(t, filepath.Join(root, k3sWaitFile))

		text, _ := os.ReadFile(filepath.Join(root, k3sJoinDropIn))

		return string(text), log.String()
	}

	dropIn, log := start(nil, nil, serverStates("none", "?", "none"), serverStates("none", "none", "none"))
	require.Equal(t, "cluster-init: true\n", dropIn)
	require.Equal(t, 2, strings.Count(log, "\n"), "each cause is logged once")

	require.NoError(t, os.MkdirAll(filepath.Join(db, "etcd/member/wal"), 0o700))

	dropIn, _ = start()
	require.Equal(t, "{}\n", dropIn, "a member starts without its peers")

	require.NoError(t, os.WriteFile(filepath.Join(db, "etcd/tombstone"), nil, 0o600))

	dropIn, _ = start(serverStates("removed", "etcd+", "etcd+"))
	require.Equal(t, "server: https://10.5.0.2:6443\n", dropIn)

	require.NoError(t, os.RemoveAll(db))

	dropIn, _ = start(serverStates("none", "?", "?"), serverStates("none", "?", "etcd+"))
	require.Equal(t, "server: https://10.5.0.3:6443\n", dropIn)

	cfg.Cluster.K3sServers = nil
	require.NoError(t, prepareK3s(cfg, root))

	dropIn, _ = start()
	require.Empty(t, dropIn, "a single server starts as released")
}
