package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"antler/api/resources"
)

// spare is a pre-created container that waits to exec its program (see start_pipe.go). Creating a container through
// containerd, a shim and runc accounts for nearly all of the start time.
type spare struct {
	id        string
	container containerd.Container
	task      containerd.Task
	labels    map[string]string
}

// Prepare implements Runtime.
func (c *Containerd) Prepare(ctx context.Context, name string, spec resources.ContainerSpecSpec) error {
	if s := c.spares.get(name); s != nil && s.labels[labelDigest] == Digest(spec) {
		return nil
	}

	err := c.RemoveSpare(ctx, name)
	if err != nil {
		return err
	}

	id := c.freeSlot(name)

	task, err := c.findInSlot(ctx, name, id)
	if err != nil {
		return err
	}

	if task != nil {
		return fmt.Errorf("process %d is running in the spare's slot: %w", task.PID, errdefs.ErrAlreadyExists)
	}

	s, err := c.create(ctx, name, id, spec, true)
	if err != nil {
		return err
	}

	err = s.task.Start(ctx)
	if err != nil {
		return fmt.Errorf("start the spare: %w", err)
	}

	c.paths.prefetch(spec.Args[0])
	c.spares.put(name, s)

	return nil
}

// SpareExited implements Runtime.
func (c *Containerd) SpareExited(name string) bool {
	s := c.spares.get(name)
	if s == nil {
		return false
	}

	alive, err := populated(c.paths.cgroup(s.id))

	return err == nil && !alive
}

// freeSlot returns the slot that the current instance does not occupy.
func (c *Containerd) freeSlot(name string) string {
	ids := slots(name)
	if c.live.get(name).id == ids[0] {
		return ids[1]
	}

	return ids[0]
}

// Start implements Runtime.
func (c *Containerd) Start(ctx context.Context, name string, spec resources.ContainerSpecSpec) (*Task, error) {
	s := c.spares.get(name)
	if s != nil && s.labels[labelDigest] == Digest(spec) {
		task, err := c.startSpare(ctx, name, spec, s)
		if err == nil {
			return task, nil
		}
	}

	err := c.vacate(ctx, name)
	if err != nil {
		return nil, err
	}

	s, err = c.create(ctx, name, slots(name)[0], spec, false)
	if err != nil {
		return nil, err
	}

	return c.start(ctx, name, spec, s, s.task.Start)
}

// startSpare starts the spare's program. It fails if another instance of the container is still alive.
func (c *Containerd) startSpare(ctx context.Context, name string, spec resources.ContainerSpecSpec, s *spare) (*Task, error) {
	alive, err := c.Alive(name)
	if err != nil {
		return nil, err
	}

	if alive {
		return nil, fmt.Errorf("a process is still running: %w", errdefs.ErrAlreadyExists)
	}

	return c.start(ctx, name, spec, s, func(context.Context) error { return c.paths.triggerSpare(s.id) })
}

// start calls launch to start the program, and concurrently labels the container with the spec's generation.
func (c *Containerd) start(ctx context.Context, name string, spec resources.ContainerSpecSpec, s *spare, launch func(context.Context) error) (*Task, error) {
	// Track the process before the program runs, so that Kill can reach it from the first moment.
	c.spares.put(name, nil)
	p := c.track(name, s.id, int(s.task.Pid()))

	s.labels[labelGeneration] = strconv.FormatUint(spec.Generation, 10)

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return launch(ctx) })
	group.Go(func() error {
		_, err := s.container.SetLabels(ctx, s.labels)

		return err
	})

	err := group.Wait()
	if err != nil {
		return nil, fmt.Errorf("start %v: %w", spec.Args, err)
	}

	return c.watchTask(s.task, p, s.labels), nil
}

// create creates a container and its task, but does not start the task. With asSpare, the task will wait on the start
// pipe before it execs the program.
func (c *Containerd) create(ctx context.Context, name, id string, spec resources.ContainerSpecSpec, asSpare bool) (*spare, error) {
	err := errors.Join(clearBundle(c.paths.bundle(id)), c.prepareHost(id, spec))
	if err != nil {
		return nil, err
	}

	labels := map[string]string{
		labelName:   name,
		labelDigest: Digest(spec),
		labelShared: strings.Join(sharedPaths(spec), ":"),
	}

	args := spec.Args

	if asSpare {
		args, spec.Env = spareArgs("/etc/"+pipeName, spec), slices.Concat(spec.Env, spec.SpareEnv)

		err = c.paths.makePipe(id)
		if err != nil {
			return nil, err
		}
	}

	container, err := c.client.NewContainer(ctx, id,
		containerd.WithRuntime(runcRuntime, nil),
		containerd.WithSpec(ociSpec(id, spec, args, c.paths)),
		containerd.WithContainerLabels(labels))
	if err != nil {
		return nil, fmt.Errorf("create container: %w", err)
	}

	task, err := container.NewTask(ctx, cio.LogFile(c.paths.log(name)))
	if err != nil {
		return nil, fmt.Errorf("create task: %w", err)
	}

	err = schedule(int(task.Pid()), spec)
	if err != nil {
		return nil, err
	}

	return &spare{id: id, container: container, task: task, labels: labels}, nil
}

// vacate verifies that containerd runs no task with this name, and removes the spare. It then empties the cgroups, in
// case containerd has lost track of a process.
func (c *Containerd) vacate(ctx context.Context, name string) error {
	task, err := c.Find(ctx, name)
	if err != nil {
		return err
	}

	if task != nil {
		return fmt.Errorf("process %d is still running: %w", task.PID, errdefs.ErrAlreadyExists)
	}

	err = c.RemoveSpare(ctx, name)
	if err != nil {
		return err
	}

	for _, id := range slots(name) {
		err = c.emptyCgroup(ctx, id)
		if err != nil {
			return err
		}
	}

	return nil
}

// prepareHost creates the host files, directories and mounts that the container needs.
func (c *Containerd) prepareHost(id string, spec resources.ContainerSpecSpec) error {
	err := writeEtc(c.paths.etc(id), spec.Files)
	if err != nil {
		return err
	}

	err = os.MkdirAll(c.paths.LogDir(), 0o700)
	if err != nil {
		return fmt.Errorf("create the log directory: %w", err)
	}

	for _, m := range spec.Mounts {
		switch {
		case m.Shared:
			err = shareMountpoint(m.Source)
		case m.Slave:
			err = os.MkdirAll(m.Source, 0o755)
		}

		if err != nil {
			return err
		}
	}

	return nil
}

func sharedPaths(spec resources.ContainerSpecSpec) []string {
	var paths []string

	for _, m := range spec.Mounts {
		if m.Shared {
			paths = append(paths, m.Source)
		}
	}

	return paths
}
