package containers

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// OrphanGrace is how long a container found at antlerd's startup may run without a spec. Its owner needs the cluster
// state to write the spec, and a slow quorum must not cause a chunkserver to be stopped. A container whose spec
// existed and was then removed is stopped immediately.
const OrphanGrace = 60 * time.Second

// Controller runs one container for each ContainerSpec and reports it in the ContainerStatus of the same name.
type Controller struct {
	Runtime Runtime
	// LogDir contains NAME.log for each container.
	LogDir string
	// Grace overrides OrphanGrace in tests.
	Grace time.Duration

	supervisors map[string]*supervised
	// discovered is set once every pre-existing container has a supervisor.
	discovered bool
	changed    chan struct{}
	running    sync.WaitGroup
}

// supervised is a supervisor and the version of the spec that it last received.
type supervised struct {
	*supervisor
	version string
}

// Name implements controller.Controller.
func (*Controller) Name() string { return "containers.Controller" }

// Inputs implements controller.Controller.
func (*Controller) Inputs() []controller.Input {
	return []controller.Input{{
		Namespace: resources.Namespace,
		Type:      resources.ContainerSpecType,
		Kind:      controller.InputWeak,
	}}
}

// Outputs implements controller.Controller.
func (*Controller) Outputs() []controller.Output {
	return []controller.Output{
		{Type: resources.ContainerStatusType, Kind: controller.OutputExclusive},
		{Type: resources.InventoryType, Kind: controller.OutputExclusive},
	}
}

// Run implements controller.Controller.
func (c *Controller) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	ctx, cancel := context.WithCancel(ctx)
	defer c.running.Wait()
	defer cancel()

	c.supervisors, c.discovered = map[string]*supervised{}, false
	c.changed = make(chan struct{}, 1)

	orphans := make(chan []string, 1)

	c.running.Go(func() { c.discover(ctx, logger, orphans) })

	grace := c.Grace
	if grace == 0 {
		grace = OrphanGrace
	}

	var graceExpired <-chan time.Time

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-c.changed:
		case names := <-orphans:
			graceExpired = time.After(grace)

			for _, name := range names {
				c.superviseOrphan(ctx, name, logger)
			}

			c.discovered = true
		case <-graceExpired:
			c.stopOrphans()
		}

		err := c.distribute(ctx, r, logger)
		if err != nil {
			return err
		}

		err = c.report(ctx, r)
		if err != nil {
			return err
		}

		r.ResetRestartBackoff()
	}
}

// discover lists the containers that predate this antlerd process, and retries with backoff until it succeeds.
func (c *Controller) discover(ctx context.Context, logger *zap.Logger, found chan<- []string) {
	var pause backoff

	for {
		call, cancel := context.WithTimeout(ctx, callTimeout)
		names, err := c.Runtime.Names(call)

		cancel()

		if err == nil {
			found <- names

			return
		}

		logger.Warn("list containers", zap.Error(err))

		select {
		case <-ctx.Done():
			return
		case <-time.After(pause.next()):
		}
	}
}

// superviseOrphan starts a supervisor for a container that has no spec yet. The supervisor reports the container's
// status to its owner, and does not touch the container.
func (c *Controller) superviseOrphan(ctx context.Context, name string, logger *zap.Logger) {
	if _, known := c.supervisors[name]; known {
		return
	}

	sv := c.addSupervisor(name, logger)
	c.running.Go(func() { sv.observeThenRun(ctx) })
}

// stopOrphans stops the containers that received no spec within the grace period.
func (c *Controller) stopOrphans() {
	for _, sv := range c.supervisors {
		if sv.version == "" {
			sv.set(nil)
		}
	}
}

func (c *Controller) addSupervisor(name string, logger *zap.Logger) *supervised {
	sv := &supervised{supervisor: newSupervisor(name, c.Runtime, filepath.Join(c.LogDir, name+".log"), logger, c.notify)}
	c.supervisors[name] = sv

	return sv
}

func (c *Controller) notify() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// distribute passes each supervisor its desired spec.
func (c *Controller) distribute(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	specs, err := safe.ReaderListAll[*resources.ContainerSpec](ctx, r)
	if err != nil {
		return fmt.Errorf("list container specs: %w", err)
	}

	wanted := map[string]bool{}

	for spec := range specs.All() {
		if spec.Metadata().Phase() != resource.PhaseRunning {
			continue
		}

		name := spec.Metadata().ID()
		wanted[name] = true

		sv := c.supervisors[name]

		active := sv != nil && !sv.isGone()
		if !active {
			sv = c.addSupervisor(name, logger)
		}

		// An unchanged spec must not cut a backoff short.
		if version := spec.Metadata().Created().String() + "/" + spec.Metadata().Version().String(); sv.version != version {
			sv.version = version
			sv.set(new(spec.TypedSpec().DeepCopy()))
		}

		// Run the supervisor only after set: without a spec it would stop the container.
		if !active {
			c.running.Go(func() { sv.run(ctx) })
		}
	}

	for name, sv := range c.supervisors {
		if !wanted[name] && sv.version != "" && sv.version != withdrawn {
			sv.version = withdrawn
			sv.set(nil)
		}
	}

	return nil
}

// withdrawn is the version of a supervisor whose spec was removed.
const withdrawn = "withdrawn"

// report writes every supervisor's status, and destroys the statuses of containers that are gone.
func (c *Controller) report(ctx context.Context, r controller.Runtime) error {
	for name, sv := range c.supervisors {
		status, gone := sv.report()

		if gone {
			delete(c.supervisors, name)

			continue
		}

		err := safe.WriterModify(ctx, r, resources.NewContainerStatus(name), func(res *resources.ContainerStatus) error {
			*res.TypedSpec() = status

			return nil
		})
		if err != nil {
			return fmt.Errorf("report container %q: %w", name, err)
		}
	}

	statuses, err := safe.ReaderListAll[*resources.ContainerStatus](ctx, r)
	if err != nil {
		return fmt.Errorf("list container statuses: %w", err)
	}

	for status := range statuses.All() {
		if _, retained := c.supervisors[status.Metadata().ID()]; retained {
			continue
		}

		err = r.Destroy(ctx, status.Metadata())
		if err != nil {
			return fmt.Errorf("destroy the status of container %q: %w", status.Metadata().ID(), err)
		}
	}

	return c.reportInventory(ctx, r)
}

// reportInventory must run after the statuses are written, because a complete inventory implies that they exist.
func (c *Controller) reportInventory(ctx context.Context, r controller.Runtime) error {
	err := safe.WriterModify(ctx, r, resources.NewInventory(), func(res *resources.Inventory) error {
		res.TypedSpec().Complete = c.discovered

		return nil
	})
	if err != nil {
		return fmt.Errorf("report the container inventory: %w", err)
	}

	return nil
}
