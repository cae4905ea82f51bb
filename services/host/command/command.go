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

// Runner executes the system's programs.
type Runner interface {
	// Run returns what the program printed on its standard output. If it failed,
	// the error is a *CommandError.
	Run(ctx context.Context, command ...string) (string, error)
	// Follow calls line with each line the program prints, until it ends or ctx
	// does.
	Follow(ctx context.Context, line func(string), command ...string) error
}

// Error is a program that ran and failed.
type Error struct {
	Command []string
	// Code is the exit code, or -1 if it was killed or could not be started.
	Code int
	// Output is what it said on its standard error.
	Output string
}

// Error implements error.
func (e *Error) Error() string {
	output := strings.Join(strings.Fields(e.Output), " ")
	if output == "" {
		output = "it said nothing"
	}

	return fmt.Sprintf("%s: code %d: %s", strings.Join(e.Command, " "), e.Code, output)
}

// Exec is the Runner that executes real programs.
type Exec struct{}

// Run implements Runner.
func (Exec) Run(ctx context.Context, command ...string) (string, error) {
	var stdout, stderr bytes.Buffer

	cmd := program(ctx, command)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr

	err := cmd.Run()

	return stdout.String(), commandError(command, stderr.String(), err)
}

// Follow implements Runner.
func (Exec) Follow(ctx context.Context, line func(string), command ...string) error {
	// The program has to end with antlerd, however that ends; the kernel does it
	// when the thread that started the program ends, so it is kept.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var stderr bytes.Buffer

	cmd := program(ctx, command)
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

// program gives every command the same surroundings: messages are matched.
func program(ctx context.Context, command []string) *exec.Cmd {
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
