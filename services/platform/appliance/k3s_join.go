package appliance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/host/wait"
)

const (
	// k3sPort is the port of k3s's supervisor and API server.
	k3sPort = 6443
	// joinInterval is the time between two attempts to decide, and joinStatusTimeout limits each.
	joinInterval      = 3 * time.Second
	joinStatusTimeout = 10 * time.Second
	// k3sWaitFile holds the reason why JoinK3s waits, for the status.
	k3sWaitFile = "run/antler/k3s-waiting"
)

// k3sJoin is the drop-in that selects the Kubernetes cluster. With neither field, k3s uses the etcd data on its disk.
type k3sJoin struct {
	ClusterInit bool   `yaml:"cluster-init,omitempty"`
	Server      string `yaml:"server,omitempty"`
}

// statusFunc returns the cluster status.
type statusFunc func(context.Context) (*antlerv1.ClusterStatus, error)

// JoinK3s blocks until it is known how k3s must start in a cluster with several servers, and writes that to a drop-in.
// It returns at once in other clusters.
//
// The configuration cannot hold this decision: a first server with a fixed cluster-init would create a second, empty
// cluster after a card change.
func JoinK3s(ctx context.Context, cfg *config.Config, log io.Writer) error {
	conn, err := grpc.NewClient("unix://"+constants.APISocket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()

	return joinK3s(ctx, cfg, "/", log, wait.Sleep, func(ctx context.Context) (*antlerv1.ClusterStatus, error) {
		ctx, cancel := context.WithTimeout(ctx, joinStatusTimeout)
		defer cancel()

		reply, err := antlerv1.NewClusterServiceClient(conn).GetStatus(ctx, &antlerv1.GetStatusRequest{})

		return reply.GetCluster(), err
	})
}

func joinK3s(ctx context.Context, cfg *config.Config, root string, log io.Writer, sleep func(context.Context, time.Duration) error, status statusFunc) error {
	if len(cfg.Cluster.K3sServers) == 0 || cfg.Node.K3s.Server != "" {
		return nil
	}

	for reported := ""; ; {
		join, cause := planJoin(ctx, cfg, root, status)
		if cause == nil {
			return writeJoin(root, join)
		}

		if cause.Error() != reported {
			reported = cause.Error()
			fmt.Fprintln(log, "antlerd: k3s does not start yet:", reported)
			// The file only improves a status message.
			_ = write(root, k3sWaitFile, reported)
		}

		err := sleep(ctx, joinInterval)
		if err != nil {
			return err
		}
	}
}

func writeJoin(root string, join k3sJoin) error {
	text, err := yaml.Marshal(join)
	if err != nil {
		return err
	}

	return errors.Join(writePrivate(filepath.Join(root, k3sJoinDropIn), text), remove(filepath.Join(root, k3sWaitFile)))
}

// planJoin returns how k3s must start, or the reason to wait.
func planJoin(ctx context.Context, cfg *config.Config, root string, status statusFunc) (k3sJoin, error) {
	own, err := k3sDatastore(root)
	if err != nil {
		return k3sJoin{}, err
	}

	// A member must not wait for other nodes: after a power cut, none is ready until a majority has started.
	if cfg.IsEtcdServer() && own == resources.K3sDatastoreEtcd {
		return k3sJoin{}, nil
	}

	cluster, err := status(ctx)
	if err != nil {
		return k3sJoin{}, fmt.Errorf("antlerd is unreachable: %w", err)
	}

	return decideJoin(cfg, own, cluster)
}

// decideJoin decides for an agent, or for a server that is not an etcd member and whose datastore is own.
func decideJoin(cfg *config.Config, own string, cluster *antlerv1.ClusterStatus) (k3sJoin, error) {
	// holders lists the servers by datastore. The key "" has those that do not report one.
	holders := map[string][]string{}

	for _, name := range cfg.Cluster.K3sServers {
		if name == cfg.Node.Name {
			holders[own] = append(holders[own], name)

			continue
		}

		k3s := health.K3sOf(cluster, name)
		holders[k3s.GetDatastore()] = append(holders[k3s.GetDatastore()], name)

		// Agents can use a SQLite server until it has been converted.
		joinable := !cfg.IsEtcdServer() || k3s.GetDatastore() == resources.K3sDatastoreEtcd && own != resources.K3sDatastoreSQLite
		if joinable && k3s.GetReady() && k3s.GetRole() == string(config.K3sServer) {
			member, _ := cfg.Cluster.Member(name)

			return k3sJoin{Server: "https://" + netip.AddrPortFrom(member.Address, k3sPort).String()}, nil
		}
	}

	if !cfg.IsEtcdServer() {
		return k3sJoin{}, errors.New("waiting for a k3s server to become ready")
	}

	err := mayCreateCluster(cfg, holders)

	return k3sJoin{ClusterInit: err == nil}, err
}

// mayCreateCluster returns nil if this server is the one that creates the etcd cluster. That requires every other
// server to confirm that it stores no Kubernetes state; silence is not enough. A server with SQLite data takes
// precedence over the first one, and k3s migrates its data.
func mayCreateCluster(cfg *config.Config, holders map[string][]string) error {
	self, sqlite := cfg.Node.Name, holders[resources.K3sDatastoreSQLite]
	etcd := slices.Concat(holders[resources.K3sDatastoreEtcd], holders[resources.K3sDatastoreRemoved])

	creator := cfg.Cluster.K3sServers[0]
	if len(sqlite) > 0 {
		creator = sqlite[0]
	}

	switch {
	case len(sqlite) > 1 || len(etcd) > 0 && slices.Contains(sqlite, self):
		return fmt.Errorf("%s store different Kubernetes clusters: on those to discard, move %s aside and reboot",
			strings.Join(slices.Concat(etcd, sqlite), ", "), constants.K3sDataDir)
	case len(etcd) > 0:
		return fmt.Errorf("waiting to join the existing cluster, whose servers are not ready (data is on %s)", strings.Join(etcd, ", "))
	case creator != self:
		return fmt.Errorf("waiting for %s to create the cluster", creator)
	case len(sqlite)+len(holders[resources.K3sDatastoreNone]) < len(cfg.Cluster.K3sServers):
		return fmt.Errorf("waiting for all servers to confirm that no cluster exists yet (no answer from %s)", strings.Join(holders[""], ", "))
	}

	return nil
}

// k3sDatastore returns which Kubernetes state the node stores. The paths are those of k3s's pkg/etcd. A later entry
// takes precedence, because k3s leaves the earlier one in place for a while.
func k3sDatastore(root string) (string, error) {
	found := resources.K3sDatastoreNone

	for _, entry := range []struct{ path, datastore string }{
		{"state.db", resources.K3sDatastoreSQLite},
		{"etcd/member/wal", resources.K3sDatastoreEtcd},
		{"etcd/tombstone", resources.K3sDatastoreRemoved},
	} {
		_, err := os.Stat(filepath.Join(root, constants.K3sDataDir, "server/db", entry.path))
		if err == nil {
			found = entry.datastore
		} else if !errors.Is(err, fs.ErrNotExist) {
			return "", fmt.Errorf("inspect the k3s datastore: %w", err)
		}
	}

	return found, nil
}
