package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// board is a machine's hardware. It runs in the bridge's network namespace, and in a mount namespace of its own.
type board struct {
	spec native.Spec
	// console and records are passed on to the init.
	console, records *os.File
	control          *os.File
	// requests is closed when the lab cuts the power or exits.
	requests   chan native.Request
	terminated chan os.Signal

	watchdog *watchdog
	// faulty has the disks by serial, if the spec asks for disk faults.
	faulty map[string]*faultyDisk
}

// workDir returns a path in the board's scratch file system, which the init inherits.
func workDir(spec native.Spec, name ...string) string {
	return filepath.Join(spec.Dir, "board", filepath.Join(name...))
}

// inherited returns a file descriptor from the parent process, and keeps children from inheriting it in turn.
func inherited(fd int, name string) *os.File {
	unix.CloseOnExec(fd)

	return os.NewFile(uintptr(fd), name)
}

func runBoard(encoded string) error {
	b := &board{
		console: inherited(native.ConsoleFD, "console"), records: inherited(native.RecordsFD, "records"), control: inherited(native.ControlFD, "control"),
		requests: make(chan native.Request), terminated: make(chan os.Signal, 1), watchdog: &watchdog{},
	}

	if err := json.Unmarshal([]byte(encoded), &b.spec); err != nil {
		return fmt.Errorf("decode the machine's description: %w", err)
	}

	signal.Notify(b.terminated, unix.SIGTERM, unix.SIGINT, unix.SIGHUP)
	// A message to the console of a lab that has exited must not end the cleanup.
	signal.Notify(make(chan os.Signal, 1), unix.SIGPIPE)

	if err := errors.Join(os.MkdirAll(workDir(b.spec), 0o755), mount("tmpfs", workDir(b.spec), "tmpfs", 0, "mode=755")); err != nil {
		return err
	}

	if err := b.serveDevices(); err != nil {
		return err
	}

	// The init is started from this thread, and is killed when the thread exits.
	if err := confine(); err != nil {
		return err
	}

	go b.readRequests()

	for {
		again, err := b.runOnce()
		if !again || err != nil {
			return err
		}
	}
}

func (b *board) readRequests() {
	defer close(b.requests)

	for decoder := json.NewDecoder(b.control); ; {
		var request native.Request
		if decoder.Decode(&request) != nil {
			return
		}

		b.requests <- request
	}
}

// runOnce boots the machine and runs it until it stops. It reports whether that was a reset or a reboot.
func (b *board) runOnce() (again bool, err error) {
	boot := &boot{board: b}

	defer func() { err = errors.Join(err, boot.cutPower()) }()

	if err = boot.start(); err != nil {
		return false, err
	}

	ticker := time.NewTicker(watchdogTick)
	defer ticker.Stop()

	for {
		select {
		case <-b.terminated:
			return false, nil
		case <-boot.exited:
			return boot.init.ProcessState.ExitCode() == rebootCode, nil
		case <-ticker.C:
			if !boot.paused && b.watchdog.tick() {
				fmt.Println("board: the watchdog resets the machine")

				return true, nil
			}
		case request, open := <-b.requests:
			if !open {
				return false, nil
			}

			response := native.Response{PID: boot.init.Process.Pid}
			if failed := b.handle(boot, request); failed != nil {
				response.Error = failed.Error()
			}

			// If the lab is gone, the requests end too.
			_ = json.NewEncoder(b.control).Encode(response)

			if request.Op == native.OpReset {
				return true, nil
			}
		}
	}
}

func (b *board) handle(boot *boot, request native.Request) error {
	switch request.Op {
	case native.OpPID:
		return nil
	case native.OpReset:
		return boot.pause(true)
	case native.OpPause:
		return boot.pause(request.On)
	case native.OpUnplug:
		i := slices.IndexFunc(b.spec.Disks, func(d native.Disk) bool { return d.Serial == request.Disk })
		if i < 0 {
			return fmt.Errorf("no disk has the serial %s", request.Disk)
		}

		return shutDownFileSystems(boot.init.Process.Pid, boot.loops[i:i+1])
	}

	if !b.spec.DiskFaults {
		return errors.New("this fault needs Options.DiskFaults")
	}

	if request.Op == native.OpSlowFlushes {
		for _, disk := range b.faulty {
			disk.inject(request)
		}

		return nil
	}

	disk := b.faulty[request.Disk]
	if disk == nil {
		return fmt.Errorf("no disk has the serial %s", request.Disk)
	}

	disk.inject(request)

	return nil
}
