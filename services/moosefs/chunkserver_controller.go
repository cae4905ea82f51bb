package moosefs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/protocol"
)

const (
	// progressInterval is how often the status is updated while a store is starting or draining. It also limits the
	// queries, which must not delay the report of a store that the replica is waiting for.
	progressInterval = 2 * time.Second
	// adoptTimeout is how long a running chunkserver is left alone while a store is being prepared. A container without
	// a spec is stopped after a minute.
	adoptTimeout = 30 * time.Second
)

// ChunkserverController runs mfschunkserver on nodes with the chunkserver role, using the chunk stores that are ready.
// It restarts the chunkserver when they change.
type ChunkserverController struct {
	Stores  Stores
	Drains  *Drains
	Queries ChunkQueries
	Events  events.Emitter
	// DataPath is the chunkserver's directory on the host.
	DataPath string
}

// Name implements controller.Controller.
func (*ChunkserverController) Name() string { return "moosefs.ChunkserverController" }

// Inputs implements controller.Controller.
func (*ChunkserverController) Inputs() []controller.Input {
	return []controller.Input{nodeConfigInput(), resources.Input(resources.ContainerStatusType, ChunkserverContainer)}
}

// Outputs implements controller.Controller.
func (*ChunkserverController) Outputs() []controller.Output {
	return []controller.Output{
		{Type: resources.ContainerSpecType, Kind: controller.OutputShared},
		{Type: resources.ChunkStoreStatusType, Kind: controller.OutputExclusive},
	}
}

func nodeConfigInput() controller.Input {
	return resources.Input(resources.NodeConfigType, resources.NodeConfigID)
}

// chunkserverRun is one run of a ChunkserverController. The configuration is constant for the life of antlerd.
type chunkserverRun struct {
	*ChunkserverController

	cfg      *config.Config
	options  StoreOptions
	logger   *zap.Logger
	began    time.Time
	watchers []*storeWatcher
	// damaged are the damaged disks in the chunkserver's last answer. They count as damaged until it answers again.
	damaged []protocol.Disk
}

// Run implements controller.Controller.
func (c *ChunkserverController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
	if err != nil {
		return fmt.Errorf("read configuration: %w", err)
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	changed := make(chan struct{}, 1)
	run := &chunkserverRun{ChunkserverController: c, cfg: cfg.TypedSpec().Config, logger: logger, began: time.Now()}
	run.watchStores(ctx, func() { wake(changed) })

	for {
		// Returning would interrupt the preparation of the stores.
		interval, err := run.reconcile(ctx, r)
		if err != nil && ctx.Err() == nil {
			logger.Warn("failed to reconcile the chunkserver", zap.Error(err))
		}

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-changed:
		case <-c.Drains.changed:
		case <-time.After(interval):
		}
	}
}

// watchStores drops the mounts and drains of removed stores, and starts a watcher for each configured one.
func (c *chunkserverRun) watchStores(ctx context.Context, changed func()) {
	configured := c.cfg.Node.Chunks

	err := errors.Join(c.Stores.Retain(configured), c.Drains.Update(func(drains resources.Drains) error {
		maps.DeleteFunc(drains, func(name string, _ resources.DrainMode) bool {
			return !slices.ContainsFunc(configured, func(store config.ChunkStore) bool { return store.Location() == name })
		})

		return nil
	}))
	if err != nil {
		c.logger.Warn("failed to release removed chunk stores", zap.Error(err))
	}

	c.options = StoreOptions{Durable: c.cfg.Cluster.Storage.Durability != config.DurabilityLoseSecondsOnPowerCut, Replica: c.cfg.ReplicaLocation()}

	for index, store := range configured {
		watcher := &storeWatcher{stores: c.Stores, index: index, configured: store, options: c.options, changed: changed}
		c.watchers = append(c.watchers, watcher)

		// Nothing waits for the watcher, which may be blocked on its disk.
		go watcher.run(ctx)
	}
}

// reconcile writes the container spec and the status of each store. It returns the time until the next call, even with
// an error.
func (c *chunkserverRun) reconcile(ctx context.Context, r controller.Runtime) (time.Duration, error) {
	drains, drainsErr := c.Drains.Get()
	conditions := make([]storeCondition, len(c.watchers))

	for i, watcher := range c.watchers {
		conditions[i] = watcher.get()
		conditions[i].store.Drain = drains[watcher.configured.Location()]
	}

	view := chunkView{disks: c.damaged}

	current, err := c.runContainer(ctx, r, conditions)
	if current {
		view = c.query(ctx, len(drains) > 0)
	}

	interval := 2 * storeInterval

	for i, condition := range conditions {
		status := view.status(condition)
		status.Configured, status.Drain = c.watchers[i].configured.Location(), condition.store.Drain
		status.Durable = c.options.Durable && condition.prepared()

		if status.State == resources.StoreStarting || status.Drain != "" {
			interval = progressInterval
		}

		err = errors.Join(err, c.report(ctx, r, i, status))
	}

	return interval, errors.Join(drainsErr, err)
}

// runContainer writes the container spec, and reports whether the chunkserver already runs with these stores.
func (c *chunkserverRun) runContainer(ctx context.Context, r controller.Runtime, conditions []storeCondition) (bool, error) {
	container, err := resources.Spec[*resources.ContainerStatus](ctx, r, ChunkserverContainer)
	if err != nil {
		return false, err
	}

	running, wanted := container != nil && container.Running, c.cfg.Self().Has(config.RoleChunkserver)

	var stores []Store

	for _, condition := range conditions {
		if condition.prepared() {
			stores = append(stores, condition.store)
		} else if condition.err == nil && (!running || time.Since(c.began) < adoptTimeout) {
			return false, nil
		}
	}

	switch {
	case !wanted && !running:
		if err = r.Destroy(ctx, resources.NewContainerSpec(ChunkserverContainer).Metadata()); state.IsNotFoundError(err) {
			err = nil
		}

		return false, err
	case len(stores) == 0 && container == nil:
		// Readers wait for an absent chunkserver, but fail if it has no chunks. One that loses its last store keeps
		// running, however, because the master replaces no copies for 30 minutes after a clean stop.
		return false, nil
	}

	spec, err := chunkserverSpec(c.cfg, stores)
	if err != nil {
		return false, err
	}

	spec.Stopped = !wanted

	current := running && wanted && container.Generation == spec.Generation
	if !current {
		err = errors.Join(os.MkdirAll(filepath.Dir(c.DataPath), 0o755), ensureMFSDirectory(c.DataPath))
	}

	return current, errors.Join(err, writeContainer(ctx, r, ChunkserverContainer, spec))
}

// query asks the chunkserver and then, during a drain, the master. Other controllers report either one's absence.
func (c *chunkserverRun) query(ctx context.Context, draining bool) chunkView {
	ctx, cancel := context.WithTimeout(ctx, progressInterval)
	defer cancel()

	view := chunkView{self: c.cfg.Self().Address, disks: c.damaged}

	if disks, err := c.Queries.Disks(ctx); err == nil {
		view.disks = disks
		c.damaged = slices.DeleteFunc(slices.Clone(disks), func(d protocol.Disk) bool { return !d.Damaged })
	}

	if draining {
		view.placement, _ = c.Queries.Placement(ctx)
	}

	return view
}

func (c *chunkserverRun) report(ctx context.Context, r controller.Runtime, index int, status resources.ChunkStoreStatusSpec) error {
	var before resources.ChunkStoreStatusSpec

	err := safe.WriterModify(ctx, r, resources.NewChunkStoreStatus(strconv.Itoa(index)), func(res *resources.ChunkStoreStatus) error {
		before, *res.TypedSpec() = *res.TypedSpec(), status

		return nil
	})

	switch {
	case err != nil:
		return fmt.Errorf("write status of chunk store %s: %w", status.Configured, err)
	case status.Error == before.Error:
	case status.Error == "":
		c.Events.Emit(events.ChunkstoreRecovered, 0, "chunk store "+status.Configured+" is ready")
	case before.Ready:
		c.Events.Emit(events.ChunkstoreFailed, 0, "chunk store "+status.Configured+": "+status.Error)
	case before.Error == "":
		c.Events.Emit(events.ChunkstoreRefused, 0, status.Error)
	default:
		c.logger.Warn("chunk store is not ready", zap.String("error", status.Error))
	}

	return nil
}

// writeContainer writes the spec of a container.
func writeContainer(ctx context.Context, r controller.Writer, name string, spec resources.ContainerSpecSpec) error {
	err := safe.WriterModify(ctx, r, resources.NewContainerSpec(name), func(res *resources.ContainerSpec) error {
		*res.TypedSpec() = spec

		return nil
	})
	if err != nil {
		return fmt.Errorf("write the spec of container %q: %w", name, err)
	}

	return nil
}
