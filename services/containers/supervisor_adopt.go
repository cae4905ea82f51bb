package containers

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"antler/api/resources"
)

// observeThenRun adopts and reports a pre-existing container, and starts to reconcile it only once set has been
// called.
func (sv *supervisor) observeThenRun(ctx context.Context) {
	for ctx.Err() == nil && sv.undecided() {
		if !sv.known {
			err := sv.adopt(ctx)
			sv.endPass(err)

			if err != nil {
				sv.wait(ctx, sv.retry.next())

				continue
			}

			// A container that exited before antlerd started is reported as standby, not as a failure.
			sv.update(func(s *resources.ContainerStatusSpec) { s.Standby = !s.Running })
		}

		sv.wait(ctx, 0)
	}

	sv.run(ctx)
}

func (sv *supervisor) undecided() bool {
	sv.mu.Lock()
	defer sv.mu.Unlock()

	return !sv.decided
}

// ensureKnown looks for a running task, unless the container's state is already known.
func (sv *supervisor) ensureKnown(ctx context.Context) error {
	if sv.known {
		return nil
	}

	return sv.adopt(ctx)
}

func (sv *supervisor) adopt(ctx context.Context) error {
	ctx, cancel := sv.callContext(ctx)
	defer cancel()

	task, err := sv.runtime.Find(ctx, sv.name)
	if err != nil {
		return fmt.Errorf("find container %q: %w", sv.name, err)
	}

	sv.known = true

	if task != nil {
		sv.logger.Info("adopted a running process", zap.Int("pid", task.PID))
		sv.setRunning(task, true)
	}

	sv.update(func(s *resources.ContainerStatusSpec) { s.Unknown = false })

	return nil
}
