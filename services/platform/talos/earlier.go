package talos

import (
	"context"
	"fmt"
	"syscall"
	"time"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"

	"antler/services/containers"
)

// endTime is what an earlier antlerd gets to end by itself.
const endTime = 5 * time.Second

// replace ends the earlier antlerd and starts the next. Told to stop in between it goes
// on all the same: the node would be left without either.
func replace(ctx context.Context, end, start func(context.Context) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTime)
	defer cancel()

	err := end(ctx)
	if err != nil {
		return fmt.Errorf("end the antlerd that runs: %w", err)
	}

	err = start(ctx)
	if err != nil {
		return fmt.Errorf("start antlerd: %w", err)
	}

	return nil
}

// clearEnded removes what earlier runs of the service left that doesn't run, and
// returns the antlerd that does, nil for none.
func clearEnded(ctx context.Context, client *containerd.Client) (running containerd.Container, err error) {
	for _, id := range ids {
		container, err := client.LoadContainer(ctx, id)
		if errdefs.IsNotFound(err) {
			continue
		}

		if err != nil {
			return nil, fmt.Errorf("look for an earlier antlerd: %w", err)
		}

		alive, err := runs(ctx, container)
		if err != nil {
			return nil, fmt.Errorf("ask whether an earlier antlerd runs: %w", err)
		}

		if alive {
			running = container

			continue
		}

		err = remove(ctx, client, container)
		if err != nil {
			return nil, fmt.Errorf("remove an earlier antlerd that has ended: %w", err)
		}
	}

	return running, nil
}

// runs reports whether the container's process was started and has not ended. Where
// containerd doesn't say that, nothing is taken for ended.
func runs(ctx context.Context, container containerd.Container) (bool, error) {
	task, err := container.Task(ctx, nil)
	if errdefs.IsNotFound(err) {
		return false, nil
	}

	if err != nil {
		return false, err
	}

	status, err := task.Status(ctx)
	if errdefs.IsNotFound(err) {
		return false, nil
	}

	if err != nil {
		return false, err
	}

	return status.Status != containerd.Created && status.Status != containerd.Stopped, nil
}

// end the antlerd, if there is one. It asks the quorum to wait for its next run when it
// is told to stop.
func end(ctx context.Context, container containerd.Container) error {
	if container == nil {
		return nil
	}

	task, err := container.Task(ctx, nil)
	if errdefs.IsNotFound(err) {
		return nil
	}

	if err != nil {
		return err
	}

	exited, err := task.Wait(ctx)
	if err != nil {
		return err
	}

	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		err = task.Kill(ctx, signal)
		if err != nil && !errdefs.IsNotFound(err) {
			return err
		}

		select {
		case <-exited:
			return nil
		case <-time.After(endTime):
		}
	}

	return fmt.Errorf("it has not ended %s after SIGKILL: it hangs in the kernel, only a reset of the node ends it", endTime)
}

func remove(ctx context.Context, client *containerd.Client, container containerd.Container) error {
	err := containers.DiscardTask(ctx, client, container)
	if err == nil {
		err = container.Delete(ctx)
	}

	if errdefs.IsNotFound(err) {
		return nil
	}

	return err
}
