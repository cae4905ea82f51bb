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

// signalTimeout is how long the previous antlerd has to exit after each signal.
const signalTimeout = 5 * time.Second

// replace stops the previous antlerd and starts the next one. Once it has begun, it ignores the cancellation of ctx,
// which would leave the node with neither.
func replace(ctx context.Context, stop, start func(context.Context) error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startTimeout)
	defer cancel()

	err := stop(ctx)
	if err != nil {
		return fmt.Errorf("stop the running antlerd: %w", err)
	}

	err = start(ctx)
	if err != nil {
		return fmt.Errorf("start antlerd: %w", err)
	}

	return nil
}

// removeExited removes the containers left by earlier runs of the service that are not running. It returns the running
// antlerd's container, or nil.
func removeExited(ctx context.Context, client *containerd.Client) (running containerd.Container, err error) {
	for _, id := range containerIDs {
		container, err := client.LoadContainer(ctx, id)
		if errdefs.IsNotFound(err) {
			continue
		}

		if err != nil {
			return nil, fmt.Errorf("load the previous antlerd's container: %w", err)
		}

		alive, err := isRunning(ctx, container)
		if err != nil {
			return nil, fmt.Errorf("check whether the previous antlerd is running: %w", err)
		}

		if alive {
			running = container

			continue
		}

		err = remove(ctx, client, container)
		if err != nil {
			return nil, fmt.Errorf("remove the exited antlerd's container: %w", err)
		}
	}

	return running, nil
}

// isRunning reports whether the container's process has started and has not exited. If containerd cannot report the
// status, it returns an error rather than assume an exit.
func isRunning(ctx context.Context, container containerd.Container) (bool, error) {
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

// terminate stops the antlerd in container, which may be nil. On SIGTERM, antlerd asks the quorum to wait for its
// restart.
func terminate(ctx context.Context, container containerd.Container) error {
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
		case <-time.After(signalTimeout):
		}
	}

	return fmt.Errorf("still running %s after SIGKILL: the process is stuck in the kernel; reset the node", signalTimeout)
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
