package talos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/errdefs"

	"antler/api/constants"
	"antler/services/containers"
	"antler/services/host/atomicfile"
)

const (
	// namespace is the containerd namespace of antlerd itself, separate from that of the containers it supervises.
	namespace = containers.Namespace + "-daemon"
	// name is the name of the log.
	name    = "antlerd"
	runtime = "io.containerd.runc.v2"
)

// containerIDs are the two IDs that antlerd's container alternates between. The next container is created while the
// previous one still runs, because creation takes seconds during which the node would otherwise have no antlerd.
var containerIDs = []string{name, name + ".b"}

// startTimeout limits how long containerd may take to start antlerd. That takes seconds under emulation, and longer
// while the node boots.
const startTimeout = time.Minute

// Containerd implements Launcher with the node's containerd.
type Containerd struct {
	Socket string
	// Args is antlerd's command line. Config is the path of the configuration file to pass to it.
	Args   []string
	Config string
	// Kubelet is the kubelet's directory, or "" if Kubernetes volumes are disabled.
	Kubelet string
	// Out receives antlerd's log.
	Out io.Writer
}

// daemon implements Daemon with a containerd task.
type daemon struct {
	client    *containerd.Client
	container containerd.Container
	task      containerd.Task
	exited    chan int
	stopLog   func()
}

// Start implements Launcher.
func (c *Containerd) Start(ctx context.Context) (Daemon, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()

	err := c.prepare()
	if err != nil {
		return nil, err
	}

	client, err := containers.Connect(c.Socket, namespace)
	if err != nil {
		return nil, err
	}

	started, err := c.start(ctx, client)
	if err != nil {
		return nil, errors.Join(err, client.Close())
	}

	return started, nil
}

func (c *Containerd) start(ctx context.Context, client *containerd.Client) (*daemon, error) {
	// Follow the log first, to include the last lines of the previous antlerd.
	d, followCtx, err := c.follow(ctx, client)
	if err != nil {
		return nil, err
	}

	err = d.run(ctx, c)
	if err != nil {
		d.stopLog()

		return nil, err
	}

	go func() { d.exited <- containers.ExitCode(followCtx, d.task) }()

	return d, nil
}

// Running implements Launcher.
func (c *Containerd) Running(ctx context.Context) (Daemon, error) {
	client, err := containers.Connect(c.Socket, namespace)
	if err != nil {
		return nil, err
	}

	found, err := c.find(ctx, client)
	if err != nil || found == nil {
		return nil, errors.Join(err, client.Close())
	}

	return found, nil
}

func (c *Containerd) find(ctx context.Context, client *containerd.Client) (*daemon, error) {
	running, err := removeExited(ctx, client)
	if err != nil || running == nil {
		return nil, err
	}

	task, err := running.Task(ctx, nil)
	if err != nil {
		return nil, fmt.Errorf("find the running antlerd: %w", err)
	}

	d, followCtx, err := c.follow(ctx, client)
	if err != nil {
		return nil, err
	}

	d.container, d.task = running, task

	go func() { d.exited <- containers.ExitCode(followCtx, task) }()

	return d, nil
}

// follow returns a daemon that forwards antlerd's log from now on, and a context that is canceled when the forwarding
// stops.
func (c *Containerd) follow(ctx context.Context, client *containerd.Client) (*daemon, context.Context, error) {
	follow, err := containers.FollowLog(Paths().LogDir(), name, func(line string) error {
		_, err := fmt.Fprintln(c.Out, line)

		return err
	})
	if err != nil {
		return nil, nil, err
	}

	// The forwarding outlives this call.
	followCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	followed := make(chan struct{})

	go func() {
		defer close(followed)

		_ = follow(followCtx)
	}()

	return &daemon{client: client, exited: make(chan int, 1), stopLog: func() { stop(); <-followed }}, followCtx, nil
}

// run starts antlerd, replacing the previous one.
func (d *daemon) run(ctx context.Context, c *Containerd) error {
	previous, err := removeExited(ctx, d.client)
	if err != nil {
		return err
	}

	id := containerIDs[0]
	if previous != nil && previous.ID() == id {
		id = containerIDs[1]
	}

	d.container, err = d.client.NewContainer(ctx, id, containerd.WithRuntime(runtime, nil), containerd.WithSpec(Spec(id, c.Args, c.Kubelet)))
	if err != nil {
		return fmt.Errorf("create antlerd's container: %w", err)
	}

	d.task, err = d.container.NewTask(ctx, cio.LogFile(filepath.Join(Paths().LogDir(), name+".log")))
	if err != nil {
		return fmt.Errorf("create antlerd's process: %w", err)
	}

	err = replace(ctx, func(ctx context.Context) error { return terminate(ctx, previous) }, d.task.Start)
	if err != nil {
		return err
	}

	if previous != nil {
		// If this fails, the next start removes the container.
		_ = remove(ctx, d.client, previous)
	}

	return nil
}

// prepare creates the directories and the configuration file that the container mounts. The configuration is copied
// because Talos mounts it only for the service, which does not know its path on the host.
func (c *Containerd) prepare() error {
	content, err := os.ReadFile(c.Config)
	if err != nil {
		return fmt.Errorf("read the configuration: %w", err)
	}

	for _, dir := range []string{configDir, constants.RunDir + "/drbd-lock", constants.RunDir + "/drbd-run", Paths().LogDir()} {
		err = errors.Join(err, os.MkdirAll(dir, 0o700))
	}

	if err != nil {
		return fmt.Errorf("create antlerd's directories: %w", err)
	}

	err = atomicfile.WriteVolatile(ConfigPath, content, 0o600)
	if err != nil {
		return fmt.Errorf("copy the configuration for antlerd: %w", err)
	}

	return nil
}

// Exited implements Daemon.
func (d *daemon) Exited() <-chan int { return d.exited }

// Signal implements Daemon.
func (d *daemon) Signal(ctx context.Context, signal syscall.Signal) error {
	err := d.task.Kill(ctx, signal)
	if errdefs.IsNotFound(err) {
		return nil
	}

	return err
}

// Detach implements Daemon. It forwards the remaining log lines first.
func (d *daemon) Detach() error {
	d.stopLog()

	return d.client.Close()
}

// Remove implements Daemon.
func (d *daemon) Remove(ctx context.Context) error {
	_, err := d.task.Delete(ctx, containerd.WithProcessKill)
	if err == nil || errdefs.IsNotFound(err) {
		err = d.container.Delete(ctx)
	}

	return errors.Join(err, d.Detach())
}
