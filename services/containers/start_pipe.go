package containers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"antler/api/resources"
)

// A spare is a shell that blocks until it reads a line from its start pipe, and then execs the program. Starting it
// therefore costs only an exec. runc's own create/start split needs another invocation of runc, which takes half a
// second on the smallest machines.
//
// A program that can wait by itself gets the pipe as its standard input instead (ContainerSpecSpec.SpareEnv). The pipe
// is opened for writing too, because opening it only for reading would block until the start.
const (
	shell    = "/usr/bin/sh"
	pipeName = "start"
	waitLine = `read -r _ <"$0" && exec "$@"`
	passPipe = `exec "$@" <>"$0"`
)

// spareArgs returns the command line of a spare that waits on pipe.
func spareArgs(pipe string, spec resources.ContainerSpecSpec) []string {
	script := waitLine
	if len(spec.SpareEnv) > 0 {
		script = passPipe
	}

	return append([]string{shell, "-c", script, pipe}, spec.Args...)
}

func (p Paths) pipe(id string) string { return filepath.Join(p.etc(id), pipeName) }

// makePipe creates a spare's start pipe, which appears in the container's /etc. It must exist before the spare runs.
func (p Paths) makePipe(id string) error {
	err := unix.Mkfifo(p.pipe(id), 0o600)
	if err != nil {
		return fmt.Errorf("create the spare's start pipe: %w", err)
	}

	return nil
}

// triggerSpare makes the spare exec its program. It fails if no spare is waiting.
func (p Paths) triggerSpare(id string) error {
	pipe, err := p.openPipe(id)
	if err != nil {
		return err
	}

	_, err = pipe.WriteString("\n")

	return errors.Join(err, pipe.Close())
}

// cancelSpare makes a waiting spare exit, and reports whether there was one. After a restart of antlerd, only the pipe
// shows whether a container is still a spare: a label cannot be updated atomically with the trigger.
func (p Paths) cancelSpare(id string) (bool, error) {
	pipe, err := p.openPipe(id)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ENXIO) {
		return false, nil
	}

	if err != nil {
		return false, err
	}

	// The shell reads EOF instead of a line, and exits. A program that waits by itself is killed with its container.
	return true, pipe.Close()
}

// openPipe opens the start pipe without blocking. It returns ENXIO if the pipe has no reader.
func (p Paths) openPipe(id string) (*os.File, error) {
	pipe, err := os.OpenFile(p.pipe(id), os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("open the spare's start pipe: %w", err)
	}

	return pipe, nil
}
