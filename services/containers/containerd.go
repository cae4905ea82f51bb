package containers

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	containerd "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/dialer"
	"github.com/containerd/errdefs"
	"google.golang.org/grpc"
	grpcbackoff "google.golang.org/grpc/backoff"

	"antler/services/host/wait"
)

// Namespace is Antler's containerd namespace.
const Namespace = "antler"

const runcRuntime = "io.containerd.runc.v2"

// Container labels, by which a later antlerd process identifies and adopts a container.
const (
	// labelName is the container's name, which may differ from its ID: see slots.
	labelName       = "antler/name"
	labelDigest     = "antler/digest"
	labelGeneration = "antler/generation"
	// labelShared lists the mount points where the container may leave mounts behind, separated by ":".
	labelShared = "antler/shared"
)

const (
	// reconnectDelay bounds how long it takes to notice that containerd is back.
	reconnectDelay = time.Second
	// handshakeTimeout closes a connection that containerd has accepted but does not respond on.
	handshakeTimeout = 20 * time.Second
	// sigkillTimeout is how long to wait for an exit after SIGKILL. Only a process that hangs in the kernel takes
	// longer, and antlerd can do nothing about that.
	sigkillTimeout = 5 * time.Second
	// exitCodeTimeout is how long to wait for the exit code of a process that is known to have exited.
	exitCodeTimeout = 2 * time.Second
)

// Containerd implements Runtime and Killer with containerd.
type Containerd struct {
	client *containerd.Client
	paths  Paths
	live   instances
	spares spares
}

// NewContainerd returns a runtime that uses containerd's socket. It succeeds while containerd is down; calls fail
// until it is up.
func NewContainerd(socket string, paths Paths) (*Containerd, error) {
	client, err := Connect(socket, Namespace)
	if err != nil {
		return nil, err
	}

	return &Containerd{client: client, paths: paths}, nil
}

// Connect returns a containerd client. While containerd is down, the client retries at least once a second. The
// handshake has a longer timeout, because a containerd that has just started is slower than that on a busy machine.
func Connect(socket, namespace string) (*containerd.Client, error) {
	retry := grpcbackoff.DefaultConfig
	retry.MaxDelay = reconnectDelay

	client, err := containerd.New(socket, containerd.WithDefaultNamespace(namespace),
		containerd.WithExtraDialOpts([]grpc.DialOption{
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: retry, MinConnectTimeout: handshakeTimeout}),
			// The dialer blocks while the socket does not exist, so it needs a timeout.
			grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, reconnectDelay)
				defer cancel()

				return dialer.ContextDialer(ctx, address)
			}),
		}))
	if err != nil {
		return nil, fmt.Errorf("connect to containerd at %s: %w", socket, err)
	}

	return client, nil
}

// Close closes the connection. The containers keep running.
func (c *Containerd) Close() error { return c.client.Close() }

// slots returns the two containerd IDs of a container name. While one runs, the other can hold the spare.
func slots(name string) []string { return []string{name, name + ".b"} }

// Names implements Runtime.
func (c *Containerd) Names(ctx context.Context) ([]string, error) {
	list, err := c.client.Containers(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}

	names := map[string]bool{}

	for _, container := range list {
		labels, err := container.Labels(ctx)
		if err != nil {
			return nil, fmt.Errorf("read labels: %w", err)
		}

		names[cmp.Or(labels[labelName], container.ID())] = true
	}

	return slices.Collect(maps.Keys(names)), nil
}

// Find implements Runtime.
func (c *Containerd) Find(ctx context.Context, name string) (*Task, error) {
	var found *Task

	for _, id := range slots(name) {
		task, err := c.findInSlot(ctx, name, id)
		if err != nil {
			return nil, err
		}

		if task != nil && found != nil {
			return nil, fmt.Errorf("processes %d and %d are both running: %w", found.PID, task.PID, errdefs.ErrFailedPrecondition)
		}

		if task != nil {
			found = task
		}
	}

	return found, nil
}

// findInSlot returns the task that runs in one slot, if any. It deletes the remains of a dead task, and any spare that
// an earlier antlerd process created.
func (c *Containerd) findInSlot(ctx context.Context, name, id string) (*Task, error) {
	if s := c.spares.get(name); s != nil && s.id == id {
		return nil, nil
	}

	container, err := c.client.LoadContainer(ctx, id)
	if errdefs.IsNotFound(err) {
		return nil, nil
	}

	if err != nil {
		return nil, fmt.Errorf("load container: %w", err)
	}

	labels, err := container.Labels(ctx)
	if err != nil {
		return nil, fmt.Errorf("read labels: %w", err)
	}

	task, err := container.Task(ctx, nil)
	if errdefs.IsNotFound(err) {
		return nil, c.discard(ctx, container)
	}

	if err != nil {
		return nil, fmt.Errorf("load task: %w", err)
	}

	status, err := task.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("get task status: %w", err)
	}

	wasSpare, err := c.paths.cancelSpare(id)
	if err != nil {
		return nil, err
	}

	if wasSpare || status.Status != containerd.Running {
		return nil, c.discard(ctx, container)
	}

	return c.watchTask(task, c.track(name, id, int(task.Pid())), labels), nil
}

// watchTask wraps a containerd task in a Task and watches for its exit.
func (c *Containerd) watchTask(task containerd.Task, p *process, labels map[string]string) *Task {
	generation, _ := strconv.ParseUint(labels[labelGeneration], 10, 64)
	exited, code := make(chan struct{}), make(chan int, 1)

	go func() {
		if p != nil {
			<-p.done
			close(exited)
		}

		code <- exitCode(task, p != nil)

		if p == nil {
			close(exited)
		}
	}()

	return &Task{
		PID: int(task.Pid()), Digest: labels[labelDigest], Generation: generation, Exited: exited, ExitCode: code,
	}
}

// exitCode gets the exit code from containerd. If the exit was already observed, it applies exitCodeTimeout. Otherwise
// it waits for the exit, across restarts of containerd.
func exitCode(task containerd.Task, ended bool) int {
	ctx, cancel := context.WithCancel(context.Background())
	if ended {
		ctx, cancel = context.WithTimeout(context.Background(), exitCodeTimeout)
	}

	defer cancel()

	return ExitCode(ctx, task)
}

// ExitCode waits for a task to exit, across restarts of containerd, and returns its exit code. It returns -1 if the
// code is unavailable or ctx is done first.
func ExitCode(ctx context.Context, task containerd.Task) int {
	for {
		waiting, err := task.Wait(ctx)
		if err == nil {
			status := <-waiting
			if status.Error() == nil {
				return int(status.ExitCode())
			}

			err = status.Error()
		}

		if errdefs.IsNotFound(err) {
			return unknownExitCode
		}

		if wait.Sleep(ctx, reconnectDelay) != nil {
			return unknownExitCode
		}
	}
}

const unknownExitCode = -1

// track returns a handle on a container's first process, and opens one if necessary. It returns nil if the process has
// exited, or is not visible because antlerd has its own PID namespace.
func (c *Containerd) track(name, id string, pid int) *process {
	have := c.live.get(name).process
	if have != nil && have.pid == pid && have.alive() {
		return have
	}

	p, err := openProcess(pid, c.paths.CgroupParent+"/"+id)
	if err != nil {
		p = nil
	}

	c.live.put(name, instance{id: id, process: p})

	return p
}
