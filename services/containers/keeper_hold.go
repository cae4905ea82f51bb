package containers

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"antler/api/resources"
)

// observeThenRun adopts and reports a pre-existing container, and starts to reconcile it only once set has been
// called.
func (k *keeper) hold(ctx context.Context) {
	for ctx.Err() == nil && k.holding() {
		if !k.known {
			err := k.adopt(ctx)
			k.turned(err)

			if err != nil {
				k.wait(ctx, k.retry.next())

				continue
			}

			// A container that exited before antlerd started is reported as standby, not as a failure.
			k.update(func(s *resources.ContainerStatusSpec) { s.Standby = !s.Running })
		}

		k.wait(ctx, 0)
	}

	k.run(ctx)
}

func (k *keeper) holding() bool {
	k.mu.Lock()
	defer k.mu.Unlock()

	return !k.told
}

// ensureKnown looks for a running task, unless the container's state is already known.
func (k *keeper) look(ctx context.Context) error {
	if k.known {
		return nil
	}

	return k.adopt(ctx)
}

func (k *keeper) adopt(ctx context.Context) error {
	ctx, cancel := k.call(ctx)
	defer cancel()

	task, err := k.runtime.Find(ctx, k.name)
	if err != nil {
		return fmt.Errorf("find container %q: %w", k.name, err)
	}

	k.known = true

	if task != nil {
		k.logger.Info("adopted a running process", zap.Int("pid", task.PID))
		k.running(task, true)
	}

	k.update(func(s *resources.ContainerStatusSpec) { s.Unknown = false })

	return nil
}
