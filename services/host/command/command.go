// Package command runs external programs in a fixed environment.
package command

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
)

// Runner runs external programs.
type Runner interface {
	// Run returns the program's standard output. If the program fails, the error is an *Error.
	Run(ctx context.Context, command ...string) (string, error)
	// Follow calls line for each line of standard output, until the program exits or ctx is done.
	Follow(ctx context.Context, line func(string), command ...string) error
}

// Error describes a program that failed.
type Error struct {
	Command []string
	// Code is the exit code, or -1 if the program was killed or could not be started.
	Code int
	// Output is the program's standard error.
	Output string
}

// Error implements error.
func (e *Error) Error() string {
	output := strings.Join(strings.Fields(e.Output), " ")
	if output == "" {
		output = "no error output"
	}

	return fmt.Sprintf("%s: exit code %d: %s", strings.Join(e.Command, " "), e.Code, output)
}

// Exec is the Runner that executes real programs.
type Exec struct{}

// Run implements Runner.
func (Exec) Run(ctx context.Context, command ...string) (string, error) {
	var stdout, stderr bytes.Buffer

	cmd := newCmd(ctx, command)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr

	err := cmd.Run()

	return stdout.String(), commandError(command, stderr.String(), err)
}

// Follow implements Runner.
func (Exec) Follow(ctx context.Context, line func(string), command ...string) error {
	// The program must exit with antlerd, even if antlerd is killed. The kernel sends Pdeathsig when the thread that
	// started the program exits, so stay on that thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var stderr bytes.Buffer

	cmd := newCmd(ctx, command)
	cmd.Stderr = &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return fmt.Errorf("%s: %w", command[0], err)
	}

	err = cmd.Start()
	if err != nil {
		return commandError(command, "", err)
	}

	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		line(lines.Text())
	}

	return commandError(command, stderr.String(), cmd.Wait())
}

// newCmd sets a fixed PATH and locale, because callers match the programs' messages.
func newCmd(ctx context.Context, command []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin")

	return cmd
}

func commandError(command []string, output string, err error) error {
	if err == nil {
		return nil
	}

	var exited *exec.ExitError
	if errors.As(err, &exited) {
		return &Error{Command: command, Code: exited.ExitCode(), Output: output}
	}

	return &Error{Command: command, Code: -1, Output: err.Error()}
}
