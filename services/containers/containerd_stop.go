package containers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/containerd/containerd/api/services/tasks/v1"
	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/errdefs"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"antler/services/host/wait"
)

// Kill implements Killer.
func (c *Containerd) Kill(ctx context.Context, name string, signal syscall.Signal) error {
	live := c.live.get(name)

	var group error

	if signal == syscall.SIGKILL {
		group = c.killGroups(name, live.id)
	}

	if live.process != nil {
		// The pidfd alone is sufficient: the first process's exit kills its PID namespace, and a FUSE container, which
		// has no PID namespace, is a single process.
		return live.process.signal(signal)
	}

	if signal == syscall.SIGKILL {
		return group
	}

	task, err := c.task(ctx, cmp.Or(live.id, name))
	if err != nil || task == nil {
		return err
	}

	return ignoreNotFound(task.Kill(ctx, signal))
}

// killGroups kills the cgroup of the known instance or, if id is empty, the cgroups of both slots.
func (c *Containerd) killGroups(name, id string) error {
	if id != "" {
		return killCgroup(c.paths.cgroup(id))
	}

	var errs []error
	for _, slot := range slots(name) {
		errs = append(errs, killCgroup(c.paths.cgroup(slot)))
	}

	return errors.Join(errs...)
}

// task returns the containerd task, or nil if there is none.
func (c *Containerd) task(ctx context.Context, id string) (containerd.Task, error) {
	container, err := c.client.LoadContainer(ctx, id)
	if err != nil {
		return nil, ignoreNotFound(err)
	}

	task, err := container.Task(ctx, nil)
	if err != nil {
		return nil, ignoreNotFound(err)
	}

	return task, nil
}

func ignoreNotFound(err error) error {
	if errdefs.IsNotFound(err) {
		return nil
	}

	return err
}

// Alive reports whether any process of the container exists, without asking containerd. After Kill, false proves that
// the container is dead.
//
// A spare does not count, because it has not run the program. If the most recent instance is known, only its slot is
// checked: a spare may be under construction in the other.
func (c *Containerd) Alive(name string) (bool, error) {
	live := c.live.get(name)
	if live.process != nil && live.process.alive() {
		return true, nil
	}

	ids := slots(name)
	if live.id != "" {
		ids = []string{live.id}
	}

	for _, id := range ids {
		if s := c.spares.get(name); s != nil && s.id == id {
			continue
		}

		busy, err := populated(c.paths.cgroup(id))
		if err != nil || busy {
			return busy, err
		}
	}

	return false, nil
}

// Stop implements Runtime.
func (c *Containerd) Stop(ctx context.Context, name string, signal syscall.Signal, timeout time.Duration) error {
	live := c.live.get(name)

	return c.terminate(ctx, cmp.Or(live.id, name), live.process, signal, timeout)
}

// Delete implements Runtime.
func (c *Containerd) Delete(ctx context.Context, name string) error {
	live := c.live.get(name)

	err := c.delete(ctx, cmp.Or(live.id, name))
	if err != nil {
		return err
	}

	c.live.put(name, instance{})

	return nil
}

// RemoveSpare implements Runtime.
func (c *Containerd) RemoveSpare(ctx context.Context, name string) error {
	s := c.spares.get(name)
	if s == nil {
		return nil
	}

	err := c.delete(ctx, s.id)
	if err != nil {
		return err
	}

	c.spares.put(name, nil)

	return nil
}

func (c *Containerd) delete(ctx context.Context, id string) error {
	container, err := c.client.LoadContainer(ctx, id)
	if err == nil {
		err = c.discard(ctx, container)
	}

	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete container %q: %w", id, err)
	}

	return os.RemoveAll(filepath.Dir(c.paths.etc(id)))
}

// terminate stops the container's processes. It involves containerd only if there is no pidfd.
func (c *Containerd) terminate(ctx context.Context, id string, p *process, signal syscall.Signal, timeout time.Duration) error {
	if p == nil {
		err := c.terminateViaContainerd(ctx, id, signal, timeout)
		if err != nil {
			return err
		}

		return c.emptyCgroup(ctx, id)
	}

	err := p.signal(signal)
	if err != nil {
		return err
	}

	if p.waitExit(ctx, timeout) {
		return c.emptyCgroup(ctx, id)
	}

	err = errors.Join(killCgroup(c.paths.cgroup(id)), p.signal(syscall.SIGKILL))
	if err != nil {
		return err
	}

	if !p.waitExit(ctx, sigkillTimeout) {
		return fmt.Errorf("process %d did not exit after SIGKILL: it hangs in the kernel; reset the node", p.pid)
	}

	return c.emptyCgroup(ctx, id)
}

// terminateViaContainerd requests a graceful stop and waits up to timeout. The cleanup that follows is forceful.
func (c *Containerd) terminateViaContainerd(ctx context.Context, id string, signal syscall.Signal, timeout time.Duration) error {
	if signal == syscall.SIGKILL || timeout == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	task, err := c.task(ctx, id)
	if err != nil || task == nil {
		return err
	}

	ended, err := task.Wait(ctx)
	if err != nil {
		return ignoreNotFound(err)
	}

	err = task.Kill(ctx, signal)
	if err != nil {
		return ignoreNotFound(err)
	}

	<-ended

	return nil
}

// discard deletes a container, its task and the mounts it left behind.
func (c *Containerd) discard(ctx context.Context, container containerd.Container) error {
	labels, err := container.Labels(ctx)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("read labels: %w", err)
	}

	err = DiscardTask(ctx, c.client, container)
	if err != nil {
		return fmt.Errorf("delete task: %w", err)
	}

	err = container.Delete(ctx)
	if err != nil && !errdefs.IsNotFound(err) {
		return fmt.Errorf("delete container: %w", err)
	}

	for path := range strings.SplitSeq(labels[labelShared], ":") {
		if path == "" {
			continue
		}

		err = unmountFuse(path)
		if err != nil {
			return err
		}
	}

	return nil
}

// DiscardTask kills and deletes a container's task. It succeeds if there is none.
//
// A canceled task creation can leave a shim without a process. containerd then reports that the task does not exist,
// but refuses to create another until it receives a delete request anyway.
func DiscardTask(ctx context.Context, client *containerd.Client, container containerd.Container) error {
	task, err := container.Task(ctx, nil)
	if err == nil {
		_, err = task.Delete(ctx, containerd.WithProcessKill)

		return ignoreNotFound(err)
	}

	if !errdefs.IsNotFound(err) {
		return err
	}

	_, err = client.TaskService().Delete(ctx, &tasks.DeleteTaskRequest{ContainerID: container.ID()})
	if grpcstatus.Code(err) == codes.NotFound {
		return nil
	}

	return err
}

// emptyCgroup kills any processes left in the container's cgroup and waits for them to exit.
func (c *Containerd) emptyCgroup(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, sigkillTimeout)
	defer cancel()

	for {
		busy, err := populated(c.paths.cgroup(id))
		if err != nil || !busy {
			return err
		}

		err = killCgroup(c.paths.cgroup(id))
		if err != nil {
			return err
		}

		if err := wait.Sleep(ctx, 10*time.Millisecond); err != nil {
			return fmt.Errorf("wait for processes in %s to exit after SIGKILL (they may hang in the kernel): %w",
				c.paths.cgroup(id), err)
		}
	}
}
