//go:build controlplane

package provisioner

import (
	"context"
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
	"antler/services/kubernetes/provisioner"
	"antler/services/volume"
)

const clusterID = "7a1b1c1e-0000-4000-8000-000000000001"

// node is a node that can be active. It has the driver, volume store and provisioner as in antlerd, and a lease that
// the test grants and revokes.
type node struct {
	lease atomic.Bool
	// dead is the name of the node that the quorum has recorded as dead, or "".
	dead     atomic.Value
	counts   provisioner.Counts
	store    *volume.Store
	instance provisioner.Instance
	// deadQueries counts the provisioner's calls of deadNodes.
	deadQueries atomic.Int64
	stop        context.CancelFunc
}

var errNoLease = errors.New("the node does not hold the lease")

func (n *node) checkLease() error {
	if !n.lease.Load() {
		return errNoLease
	}

	return nil
}

func (n *node) deadNodes() []string {
	n.deadQueries.Add(1)

	if name, _ := n.dead.Load().(string); name != "" {
		return []string{name}
	}

	return nil
}

// startNode starts an active node for the volumes below root.
func startNode(t *testing.T, root, kubeconfig, name string, epoch uint64, edits ...func(*provisioner.Runner)) *node {
	t.Helper()

	n := &node{}
	n.lease.Store(true)
	n.store = volume.New(volume.Options{
		Mount: root, Cluster: clusterID, Tools: fakeTools{}, Defaults: volume.Defaults{Copies: 2, TrashTime: time.Hour},
		Verify: func(*os.File) error { return nil }, Now: time.Now, NewID: uuid.NewString, MayChange: n.checkLease,
	})
	require.NoError(t, n.store.Prepare(t.Context()))

	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	runner := &provisioner.Runner{
		Driver:     &csidriver.ControllerServer{Volumes: n.store, Cluster: clusterID, Nodes: []string{"n1", "n2"}, CheckLease: n.checkLease, DefaultCopies: 2},
		CheckLease: n.checkLease, Cluster: clusterID, Node: name, Version: "test", Epoch: epoch, Kubeconfig: kubeconfig,
		Counts: &n.counts, Backoff: provisioner.DefaultBackoff(), Interval: 500 * time.Millisecond, Now: time.Now,
		Logger: zaptest.NewLogger(t), DeadNodes: n.deadNodes, Emit: func(events.Kind, string) {},
	}

	for _, edit := range edits {
		edit(runner)
	}

	n.instance = provisioner.Start(ctx, runner)

	t.Cleanup(n.shutdown)

	return n
}

// shutdown stops the provisioner and waits for it to exit.
func (n *node) shutdown() {
	n.stop()
	<-n.instance.Done()
}
