package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// process is a handle on a container's first process. It uses a pidfd, so it is safe against PID reuse.
type process struct {
	pid int
	fd  *os.File
	// done is closed when the process has exited.
	done chan struct{}
}

// errNoProcess means that the process has exited or that its PID belongs to another process.
var errNoProcess = errors.New("no such process in the container")

// openProcess opens a handle on pid, provided that it is in the container's cgroup.
func openProcess(pid int, group string) (*process, error) {
	fd, err := unix.PidfdOpen(pid, unix.PIDFD_NONBLOCK)
	if errors.Is(err, unix.ESRCH) {
		return nil, errNoProcess
	}

	if err != nil {
		return nil, fmt.Errorf("open process %d: %w", pid, err)
	}

	p := &process{pid: pid, fd: os.NewFile(uintptr(fd), "pidfd:"+strconv.Itoa(pid)), done: make(chan struct{})}

	// Check the cgroup after opening the pidfd, so that PID reuse cannot go unnoticed: if the PID is in the
	// container's cgroup now, the pidfd refers to that process.
	inside, err := inCgroup(pid, group)
	if err != nil || !inside {
		p.fd.Close()

		return nil, errors.Join(err, errNoProcess)
	}

	go p.watch()

	return p, nil
}

// watch waits for the process to exit, which makes the pidfd readable.
func (p *process) watch() {
	defer close(p.done)

	conn, err := p.fd.SyscallConn()
	if err != nil {
		return
	}

	_ = conn.Read(func(fd uintptr) bool {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(poll, 0)

		return err == nil && n > 0
	})
}

func (p *process) alive() bool {
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// signal sends a signal. It succeeds if the process has already exited.
func (p *process) signal(signal syscall.Signal) error {
	conn, err := p.fd.SyscallConn()
	if err != nil {
		return fmt.Errorf("signal process %d: %w", p.pid, err)
	}

	var sent error

	err = conn.Control(func(fd uintptr) { sent = unix.PidfdSendSignal(int(fd), signal, nil, 0) })
	if errors.Is(sent, unix.ESRCH) {
		return nil
	}

	err = errors.Join(err, sent)
	if err != nil {
		return fmt.Errorf("send %s to process %d: %w", signal, p.pid, err)
	}

	return nil
}

// inCgroup reports whether pid is in exactly this cgroup; a common name prefix does not match.
func inCgroup(pid int, group string) (bool, error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/cgroup")
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
		return false, nil
	}

	if err != nil {
		return false, fmt.Errorf("read the cgroup of process %d: %w", pid, err)
	}

	for line := range strings.Lines(string(text)) {
		_, path, _ := strings.Cut(line, "/")
		if "/"+strings.TrimSpace(path) == group {
			return true, nil
		}
	}

	return false, nil
}

// populated reports whether the cgroup contains any process.
func populated(group string) (bool, error) {
	text, err := os.ReadFile(filepath.Join(group, "cgroup.events"))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}

	if err != nil {
		return false, fmt.Errorf("read the state of cgroup %s: %w", group, err)
	}

	return strings.Contains(string(text), "populated 1"), nil
}

// killCgroup sends SIGKILL to every process in the cgroup atomically, even if they fork concurrently. A missing cgroup
// counts as empty.
func killCgroup(group string) error {
	err := os.WriteFile(filepath.Join(group, "cgroup.kill"), []byte("1"), 0)
	if err != nil && !errors.Is(err, os.ErrNotExist) && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("kill cgroup %s: %w", group, err)
	}

	return nil
}

// waitExit waits up to timeout and reports whether the process has exited.
func (p *process) waitExit(ctx context.Context, timeout time.Duration) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()

	select {
	case <-p.done:
		return true
	case <-timer.C:
	case <-ctx.Done():
	}

	return !p.alive()
}
