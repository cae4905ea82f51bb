package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/qemu-tests/lab/native"
	"antler/services/host/shutdown"
)

// RestartSec and TimeoutStopSec of the image's antlerd.service.
const restartDelay, stopTimeout = 200 * time.Millisecond, 45 * time.Second

// system supervises units as systemd does with Type=notify, Restart=always and KillMode=process.
type system struct {
	booted time.Time
	units  []*unit
	// halt receives the init's exit code when a shutdown is requested.
	halt chan int

	// mu guards the units' state. It is held while a process starts, so that its exit is not reaped unrecognized.
	mu sync.Mutex
}

type unit struct {
	name      string
	args, env []string
	stdio     []*os.File

	wanted bool
	// current is nil while the unit has no process.
	current *process
}

type process struct {
	pid           int
	ready, exited chan struct{}
	markReady     func()
}

// supervise starts the console's shell and the units. It returns only if that fails.
func supervise(units []native.Unit) error {
	s := &system{booted: time.Now(), halt: make(chan int, 1)}

	// An interactive shell survives syntax errors. Its prompt would precede the next line of output.
	console := os.NewFile(native.ConsoleFD, "console")
	shell := &unit{name: "console", args: []string{"sh", "-i", "+m"}, env: []string{"PS1=", "PS2="}, stdio: []*os.File{console, console, console}}
	s.units = []*unit{shell}

	for _, described := range units {
		u, err := s.newUnit(described)
		if err != nil {
			return fmt.Errorf("prepare the unit %s: %w", described.Name, err)
		}

		s.units = append(s.units, u)
	}

	if err := s.serveSystemctl(); err != nil {
		return err
	}

	children := make(chan os.Signal, 1)
	signal.Notify(children, unix.SIGCHLD)

	go s.reap(children)

	s.haltOnSignal(4, 0)
	s.haltOnSignal(5, rebootCode)

	s.log("init", "booting")
	s.spawn(shell, true)

	for _, u := range s.units[1:] {
		if err := s.start(u); err != nil {
			s.log("init", err.Error())
		}
	}

	code := <-s.halt

	// As antler-going-down.service does. The kernel ends the remaining processes, and unmounts the disks.
	if err := shutdown.Announce(constants.RunDir); err != nil {
		s.log("init", err.Error())
	}

	for _, u := range slices.Backward(s.units[1:]) {
		s.stop(u)
	}

	os.Exit(code)

	return nil
}

// haltOnSignal makes SIGRTMIN+offset halt the machine with the code. antlerd sends these signals, as it does to systemd.
func (s *system) haltOnSignal(offset, code int) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.Signal(34+offset))

	go func() {
		<-signals
		s.halt <- code
	}()
}

// log prints a line on the console in the journal's format. The lab detects a reset by the time since boot.
func (s *system) log(name, text string) {
	fmt.Printf("[%12.6f] %s: %s\n", time.Since(s.booted).Seconds(), name, text)
}

func (s *system) newUnit(described native.Unit) (*unit, error) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}

	output, input, err := os.Pipe()
	if err != nil {
		return nil, err
	}

	socket := "/run/" + described.Name + ".notify"

	notifications, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		return nil, err
	}

	u := &unit{
		name: described.Name, args: []string{"sh", "-c", described.Script}, env: []string{"NOTIFY_SOCKET=" + socket},
		stdio: []*os.File{null, input, input},
	}

	go s.readNotifications(u, notifications)

	go func() {
		for lines := bufio.NewReader(output); ; {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}

			s.log(u.name, line[:len(line)-1])
		}
	}()

	return u, nil
}

func (s *system) readNotifications(u *unit, conn net.PacketConn) {
	message := make([]byte, 4096)

	for {
		n, _, err := conn.ReadFrom(message)
		if err != nil {
			return
		}

		if p := s.processOf(u); p != nil && bytes.Contains(message[:n], []byte("READY=1")) {
			p.markReady()
		}
	}
}

func (s *system) processOf(u *unit) *process {
	s.mu.Lock()
	defer s.mu.Unlock()

	return u.current
}

// spawn returns the unit's process, and starts one if there is none. Without want, it does so only for a unit that has
// not been stopped.
func (s *system) spawn(u *unit, want bool) *process {
	s.mu.Lock()
	defer s.mu.Unlock()

	if u.wanted = u.wanted || want; !u.wanted || u.current != nil {
		return u.current
	}

	started, err := os.StartProcess("/bin/sh", u.args, &os.ProcAttr{
		Env: append(environment(), u.env...), Files: u.stdio, Sys: &syscall.SysProcAttr{Setsid: true},
	})
	if err != nil {
		s.log("init", fmt.Sprintf("start %s: %v", u.name, err))

		return nil
	}

	p := &process{pid: started.Pid, ready: make(chan struct{}), exited: make(chan struct{})}
	p.markReady, u.current = sync.OnceFunc(func() { close(p.ready) }), p
	_ = started.Release()

	return p
}

// start starts the unit and waits until it is ready.
func (s *system) start(u *unit) error {
	if p := s.spawn(u, true); p != nil {
		select {
		case <-p.ready:
			return nil
		case <-p.exited:
		}
	}

	return fmt.Errorf("%s failed to start: see the console", u.name)
}

// stop ends the unit's main process and waits for its exit.
func (s *system) stop(u *unit) {
	s.mu.Lock()
	p := u.current
	u.wanted = false
	s.mu.Unlock()

	if p == nil {
		return
	}

	_ = unix.Kill(p.pid, unix.SIGTERM)
	_ = unix.Kill(p.pid, unix.SIGCONT)

	timeout := time.AfterFunc(stopTimeout, func() { _ = unix.Kill(p.pid, unix.SIGKILL) })
	defer timeout.Stop()

	<-p.exited
}

// reap collects the units' processes and all orphans.
func (s *system) reap(children <-chan os.Signal) {
	for range children {
		for s.reapOne() {
		}
	}
}

func (s *system) reapOne() bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	var status unix.WaitStatus

	pid, err := unix.Wait4(-1, &status, unix.WNOHANG, nil)
	if err != nil || pid == 0 {
		return false
	}

	for _, u := range s.units {
		if u.current == nil || u.current.pid != pid {
			continue
		}

		if status.Signaled() {
			s.log("init", fmt.Sprintf("%s was ended by %s", u.name, unix.SignalName(status.Signal())))
		} else {
			s.log("init", fmt.Sprintf("%s exited with status %d", u.name, status.ExitStatus()))
		}

		close(u.current.exited)
		u.current = nil

		time.AfterFunc(restartDelay, func() { s.spawn(u, false) })
	}

	return true
}
