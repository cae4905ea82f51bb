package provisioner

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"

	"antler/api/events"
	"antler/services/kubernetes/csidriver"
)

// Runner runs the provisioner for one epoch. It connects to the API server, reconnects as needed, and reconciles while
// it is connected. All fields except DeadNodes and StalePods must be set.
type Runner struct {
	Driver     Driver
	CheckLease func() error
	Cluster    string
	// Node is this node's name, for events. Epoch is the epoch in which the node is active, for the API server's audit
	// log.
	Node       string
	Version    string
	Epoch      uint64
	Kubeconfig string
	Counts     *Counts
	Backoff    Backoff
	// Interval is the time between health checks of the API server, and between connection attempts.
	Interval time.Duration
	Now      func() time.Time
	Logger   *zap.Logger
	// DeadNodes returns the nodes whose pods Kubernetes should delete, in a stable order. It is nil if the policy
	// disables tainting; the Runner then only removes the taints that antlerd added earlier.
	DeadNodes func() []string
	// StalePods returns the UIDs of the pods whose mfsmount has exited. RestartStalePods allows evicting them.
	StalePods        func(ctx context.Context) ([]string, error)
	RestartStalePods bool
	// Emit writes an event to the cluster's event log.
	Emit func(kind events.Kind, message string)

	mu    sync.Mutex
	state Connection
}

// Connection is the state of the provisioner's connection to the API server.
type Connection struct {
	Server string
	// Working is set while claims are being watched. Err may be set at the same time, if the API server is currently
	// not responding.
	Working bool
	Err     error
	// SnapshotsErr is the reason why VolumeSnapshots are not handled. It does not affect claims.
	SnapshotsErr error
	// TaintsErr is the reason why the taints of dead nodes could not be updated.
	TaintsErr error
	// StalePodsErr is the reason why pods with stale mounts could not be reported or evicted.
	StalePodsErr error
}

// DefaultInterval is the usual value of Runner.Interval.
const DefaultInterval = 15 * time.Second

// Connection returns the current connection state.
func (w *Runner) Connection() Connection {
	w.mu.Lock()
	defer w.mu.Unlock()

	return w.state
}

func (w *Runner) updateState(f func(*Connection)) {
	w.mu.Lock()
	defer w.mu.Unlock()

	f(&w.state)
}

// instance is a Runner that has been started.
type instance struct {
	*Runner

	done chan struct{}
}

// Done implements Instance.
func (s instance) Done() <-chan struct{} { return s.done }

// Start runs w in a new goroutine until ctx is canceled.
func Start(ctx context.Context, w *Runner) Instance {
	s := instance{Runner: w, done: make(chan struct{})}

	go func() {
		defer close(s.done)

		w.Run(ctx)
	}()

	return s
}

// Run runs the provisioner until ctx is canceled. It retries errors indefinitely, because storage must not depend on
// the API server.
func (w *Runner) Run(ctx context.Context) {
	for ctx.Err() == nil {
		err := w.runSession(ctx)
		if ctx.Err() != nil {
			return
		}

		w.updateState(func(c *Connection) { *c = Connection{Server: c.Server, Err: err} })

		if err == nil {
			continue
		}

		w.Logger.Warn("provisioner failed, will retry", zap.Error(err))

		select {
		case <-ctx.Done():
		case <-time.After(w.Interval):
		}
	}
}

// runSession runs the provisioner with the current kubeconfig. It returns nil when the session must be restarted, for
// example because the kubeconfig has changed.
func (w *Runner) runSession(ctx context.Context) error {
	loadedDigest := fileDigest(w.Kubeconfig)

	config, err := LoadKubeconfig(w.Kubeconfig)
	if err != nil {
		return err
	}

	w.updateState(func(c *Connection) { c.Server = config.Host })

	config.UserAgent = fmt.Sprintf("antlerd/%s (node %s, epoch %d)", w.Version, w.Node, w.Epoch)

	clients, err := Connect(config, w.CheckLease)
	if err != nil {
		return fmt.Errorf("kubeconfig %s: %w", w.Kubeconfig, err)
	}

	if err := w.checkAPIServer(ctx, clients); err != nil {
		return err
	}

	snapshots := w.checkSnapshots(ctx, clients)

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	group, ctx := errgroup.WithContext(ctx)

	p := w.newProvisioner(ctx, clients)
	p.SnapshotsEnabled = snapshots

	group.Go(func() error {
		defer stop()

		return p.Run(ctx)
	})
	group.Go(func() error {
		w.runStalePods(ctx, p)

		return nil
	})
	group.Go(func() error {
		w.runTaints(ctx, p)

		return nil
	})
	group.Go(func() error {
		defer stop()
		w.monitor(ctx, clients, loadedDigest, snapshots)

		return nil
	})

	return group.Wait()
}

func (w *Runner) newProvisioner(ctx context.Context, clients Clients) *Provisioner {
	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	broadcaster.StartRecordingToSink(clients.Events)

	context.AfterFunc(ctx, broadcaster.Shutdown)

	return &Provisioner{
		Clients: clients, Driver: w.Driver, Cluster: w.Cluster, Counts: w.Counts, Backoff: w.Backoff, Now: w.Now,
		Recorder:     broadcaster.NewRecorder(newScheme(), corev1.EventSource{Component: csidriver.DriverName, Host: w.Node}),
		OnWatchError: func(err error) { w.Logger.Debug("API server watch failed, restarting it", zap.Error(err)) },
	}
}

// monitor periodically checks that the API server responds. It returns when the kubeconfig changes or VolumeSnapshots
// become available.
func (w *Runner) monitor(ctx context.Context, clients Clients, loadedDigest [sha256.Size]byte, snapshots bool) {
	ticker := time.NewTicker(w.Interval)
	defer ticker.Stop()

	for {
		err := w.checkAPIServer(ctx, clients)
		w.updateState(func(c *Connection) { c.Working, c.Err = true, err })

		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		if fileDigest(w.Kubeconfig) != loadedDigest {
			w.Logger.Info("kubeconfig changed, reconnecting", zap.String("kubeconfig", w.Kubeconfig))

			return
		}

		if !snapshots && w.checkSnapshots(ctx, clients) {
			w.Logger.Info("VolumeSnapshots became available, reconnecting")

			return
		}
	}
}

func (w *Runner) checkAPIServer(ctx context.Context, clients Clients) error {
	if err := clients.Check(ctx); err != nil {
		return fmt.Errorf("API server of kubeconfig %s: %w: check that it is running and that the credentials have the RBAC permissions in deploy/kubernetes", w.Kubeconfig, err)
	}

	return nil
}

// checkSnapshots reports whether the API server serves VolumeSnapshots. If the check fails, it records the error in
// the status and logs it once.
func (w *Runner) checkSnapshots(ctx context.Context, clients Clients) bool {
	served, err := clients.snapshotsServed(ctx)
	if ctx.Err() != nil {
		return false
	}

	if err != nil {
		err = fmt.Errorf("API server of kubeconfig %s: %w: check that the credentials have the RBAC permissions in deploy/kubernetes", w.Kubeconfig, err)
	}

	if previous := w.Connection().SnapshotsErr; err != nil && (previous == nil || previous.Error() != err.Error()) {
		w.Logger.Warn("VolumeSnapshots are unavailable", zap.Error(err))
	}

	w.updateState(func(c *Connection) { c.SnapshotsErr = err })

	return served
}

// fileDigest returns the SHA-256 digest of a file. An unreadable file is treated as empty.
func fileDigest(path string) [sha256.Size]byte {
	content, err := os.ReadFile(path)
	if err != nil {
		content = nil
	}

	return sha256.Sum256(content)
}
