package containers

import (
	"context"
	"syscall"
	"time"

	"antler/api/resources"
)

// Runtime is the part of containerd that Controller uses. Any call may fail because containerd is down, and is safe to
// retry.
type Runtime interface {
	// Names lists the containers that exist, running or not.
	Names(ctx context.Context) ([]string, error)
	// Find returns the running task with this name, or nil if there is none. It deletes the remains of a dead task.
	Find(ctx context.Context, name string) (*Task, error)
	// Start starts the container, using its spare if that matches spec. It fails if an instance is still alive.
	Start(ctx context.Context, name string, spec resources.ContainerSpecSpec) (*Task, error)
	// Prepare creates the spare for the next Start. An existing spare is kept if it matches spec, and replaced
	// otherwise.
	Prepare(ctx context.Context, name string, spec resources.ContainerSpecSpec) error
	// SpareExited reports whether the prepared spare's process has exited. It does not ask containerd.
	SpareExited(name string) bool
	// Stop sends signal to the container's processes, and SIGKILL after timeout. It succeeds if nothing is running.
	Stop(ctx context.Context, name string, signal syscall.Signal, timeout time.Duration) error
	// Delete deletes the remains of a stopped container, but not its spare. It succeeds if there is nothing to delete.
	Delete(ctx context.Context, name string) error
	// RemoveSpare deletes the spare, if there is one.
	RemoveSpare(ctx context.Context, name string) error
}

// Killer signals a process immediately, without containerd and without waiting for a reconcile. Kill succeeds if there
// is no process.
type Killer interface {
	Kill(ctx context.Context, name string, signal syscall.Signal) error
}

// Task is a running process.
type Task struct {
	// PID is the host PID of the container's first process.
	PID int
	// Digest and Generation identify the spec that the task was started with.
	Digest     string
	Generation uint64
	// Exited is closed when the process has exited.
	Exited <-chan struct{}
	// ExitCode delivers the exit code once, possibly some time after Exited is closed. It delivers -1 if the code is
	// no longer available.
	ExitCode <-chan int
}
