package moosefs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
)

// storeRetryInterval is how often a store that is not ready is retried. A disk may appear late, or the operator may
// wipe it.
const storeRetryInterval = 10 * time.Second

// ChunkserverController runs mfschunkserver on nodes with the chunkserver role, using the chunk stores that are ready.
type ChunkserverController struct {
	Stores Stores
	Events events.Emitter
	// DataPath is the chunkserver's directory on the host.
	DataPath string
}

// Name implements controller.Controller.
func (*ChunkserverController) Name() string { return "moosefs.ChunkserverController" }

// Inputs implements controller.Controller.
func (*ChunkserverController) Inputs() []controller.Input {
	return []controller.Input{nodeConfigInput()}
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

// Run implements controller.Controller.
func (c *ChunkserverController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var retry <-chan time.Time

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-retry:
		}

		cfg, err := safe.ReaderGetByID[*resources.NodeConfig](ctx, r, resources.NodeConfigID)
		if err != nil {
			return fmt.Errorf("read configuration: %w", err)
		}

		if !cfg.TypedSpec().Self().Has(config.RoleChunkserver) {
			continue
		}

		complete, err := c.reconcile(ctx, r, cfg.TypedSpec().Config, logger)
		if err != nil {
			return err
		}

		retry = nil
		if !complete {
			retry = time.After(storeRetryInterval)
		}

		r.ResetRestartBackoff()
	}
}

// reconcile prepares the stores and writes the container spec. It reports whether every store is ready.
func (c *ChunkserverController) reconcile(ctx context.Context, r controller.Runtime, cfg *config.Config, logger *zap.Logger) (bool, error) {
	durable := cfg.Cluster.Storage.Durability != config.DurabilityLoseSecondsOnPowerCut

	var ready []Store

	for index, configured := range cfg.Node.Chunks {
		store, storeErr := c.Stores.Prepare(ctx, index, configured, StoreOptions{Durable: durable, Replica: cfg.ReplicaLocation()})
		if storeErr != nil {
			logger.Warn("chunk store is not ready", zap.Error(storeErr))
		} else {
			ready = append(ready, store)
		}

		err := c.report(ctx, r, index, configured, store, durable, storeErr)
		if err != nil {
			return false, err
		}
	}

	if len(ready) == 0 {
		// A running chunkserver keeps its current stores.
		return false, nil
	}

	spec, err := chunkserverSpec(cfg, ready)
	if err != nil {
		return false, err
	}

	err = errors.Join(os.MkdirAll(filepath.Dir(c.DataPath), 0o755), ensureMFSDirectory(c.DataPath))
	if err != nil {
		return false, err
	}

	return len(ready) == len(cfg.Node.Chunks), writeContainer(ctx, r, ChunkserverContainer, spec)
}

func (c *ChunkserverController) report(
	ctx context.Context, r controller.Runtime, index int, configured config.ChunkStore, store Store, durable bool, storeErr error,
) error {
	reportedBefore := false
	location := configured.Device + configured.Path

	err := safe.WriterModify(ctx, r, resources.NewChunkStoreStatus(strconv.Itoa(index)), func(status *resources.ChunkStoreStatus) error {
		spec := status.TypedSpec()
		reportedBefore = spec.Ready || spec.Error != ""
		*spec = resources.ChunkStoreStatusSpec{Configured: location, Ready: storeErr == nil, Path: store.Path, Durable: durable}

		if storeErr != nil {
			*spec = resources.ChunkStoreStatusSpec{Configured: location, Error: storeErr.Error()}
		}

		return nil
	})
	if err != nil {
		return fmt.Errorf("write status of chunk store %s: %w", location, err)
	}

	if storeErr != nil && !reportedBefore {
		c.Events.Emit(events.ChunkstoreRefused, 0, storeErr.Error())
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
