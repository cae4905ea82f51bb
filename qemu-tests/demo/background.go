package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// up starts `demo serve` in the background and shows its log until the demo has finished. Ctrl-C stops both processes.
func up(ctx context.Context, bootOnly bool) error {
	if pid := runningPID(); pid != 0 {
		return fmt.Errorf("a demo is already running (process %d): stop it with `make demo-stop`", pid)
	}

	err := os.MkdirAll(dir, 0o755)
	if err != nil {
		return err
	}

	log, err := os.Create(path("log"))
	if err != nil {
		return err
	}
	defer log.Close()

	_ = os.Remove(path("done"))

	self, err := os.Executable()
	if err != nil {
		return err
	}

	background := exec.Command(self, "serve", "--boot-only="+strconv.FormatBool(bootOnly))
	background.Stdout, background.Stderr = log, log
	background.SysProcAttr = &syscall.SysProcAttr{Setsid: true}

	err = background.Start()
	if err != nil {
		return fmt.Errorf("start the lab: %w", err)
	}

	exited := make(chan error, 1)

	go func() { exited <- background.Wait() }()

	return follow(ctx, background.Process, exited)
}

// follow copies the log to the terminal until the background process signals that the demo has finished.
func follow(ctx context.Context, background *os.Process, exited <-chan error) error {
	log, err := os.Open(path("log"))
	if err != nil {
		return err
	}
	defer log.Close()

	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()

	for {
		_, _ = io.Copy(os.Stdout, log)

		select {
		case <-ctx.Done():
			fmt.Println("stopping the machines")

			_ = background.Signal(syscall.SIGTERM)
			<-exited

			return errors.New("interrupted: nothing is left running")
		case <-exited:
			_, _ = io.Copy(os.Stdout, log)

			return fmt.Errorf("the demo failed and its machines were stopped; consoles and logs are in %s", dir)
		case <-ticker.C:
		}

		if _, err = os.Stat(path("done")); err == nil {
			_, _ = io.Copy(os.Stdout, log)

			return nil
		}
	}
}

// runningPID returns the process ID of a running demo, or 0. It checks the command line, because the ID may have been
// reused.
func runningPID() int {
	content, err := os.ReadFile(path("pid"))
	if err != nil {
		return 0
	}

	pid, err := strconv.Atoi(strings.TrimSpace(string(content)))
	if err != nil {
		return 0
	}

	cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil || !strings.Contains(string(cmdline), "demo\x00serve\x00") {
		return 0
	}

	return pid
}

func down() error {
	pid := runningPID()
	if pid == 0 {
		fmt.Println("no demo is running")

		return nil
	}

	err := syscall.Kill(pid, syscall.SIGTERM)
	if err != nil {
		return fmt.Errorf("stop the demo: %w", err)
	}

	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()

	for range 100 {
		if runningPID() == 0 {
			fmt.Println("the demo's machines are stopped; its disks and logs are in", dir)

			return nil
		}

		<-ticker.C
	}

	return fmt.Errorf("process %d did not exit: kill it, which also stops its machines", pid)
}
