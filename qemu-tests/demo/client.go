package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"golang.org/x/term"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/native"
)

// escapeKey is Ctrl-], which leaves a serial console.
const escapeKey = 0x1d

// session is a connection to the background process, after its response.
type session struct {
	conn  net.Conn
	input *bufio.Reader
	response
}

// call sends a request to the background process. The caller closes the session's connection.
func call(ctx context.Context, asked request) (*session, error) {
	conn, err := net.Dial("unix", path(controlSocket))

	switch {
	case errors.Is(err, os.ErrPermission):
		return nil, errors.New("the demo belongs to another user: run this command as that user")
	case err != nil && runningPID() != 0:
		return nil, errors.New("the demo is still starting: wait until `make demo` has finished")
	case err != nil:
		return nil, errors.New("no demo is running in this directory: start it with `make demo`")
	}

	context.AfterFunc(ctx, func() { conn.Close() })

	s := &session{conn: conn, input: bufio.NewReader(conn)}

	if err = json.NewEncoder(conn).Encode(asked); err == nil {
		line, readErr := s.input.ReadBytes('\n')
		err = cmp.Or(ctx.Err(), readErr, json.Unmarshal(line, &s.response))
	}

	if err == nil && s.Error != "" {
		err = errors.New(s.Error)
	}

	if err != nil {
		conn.Close()

		return nil, err
	}

	return s, nil
}

// show sends a request and prints its output.
func show(ctx context.Context, asked request) error {
	s, err := call(ctx, asked)
	if err != nil {
		return err
	}

	fmt.Print(s.Output)

	return s.conn.Close()
}

// shell runs the command on the node, or opens an interactive shell if there is none.
func shell(ctx context.Context, node string, words []string) error {
	command := strings.Join(words, " ")

	s, err := call(ctx, request{Op: opShell, Nodes: []string{node}, Command: command})
	if err != nil {
		return err
	}
	defer s.conn.Close()

	if s.PID != 0 {
		cmd := native.Enter(ctx, s.Root, s.PID, "sh", "-c", cmp.Or(command, "echo MooseFS is mounted at "+lab.MountPath+".; exec busybox sh -i"))

		return syscall.Exec(cmd.Path, cmd.Args, os.Environ())
	}

	if command != "" {
		fmt.Print(s.Output)

		return nil
	}

	fmt.Printf("This is the serial console of %s; leave it with Ctrl-]. MooseFS is mounted at %s.\n", node, lab.MountPath)

	return s.console()
}

// console connects the terminal to the session until the user types escapeKey.
func (s *session) console() error {
	terminal := int(os.Stdin.Fd())

	saved, err := term.MakeRaw(terminal)
	if err != nil {
		return fmt.Errorf("a console needs a terminal: %w: pass a command instead", err)
	}

	defer func() { _ = term.Restore(terminal, saved) }()

	go func() {
		defer s.conn.Close()

		for typed := make([]byte, 256); ; {
			n, err := os.Stdin.Read(typed)
			if err != nil || bytes.IndexByte(typed[:n], escapeKey) >= 0 {
				return
			}

			_, _ = s.conn.Write(typed[:n])
		}
	}()

	// The copy ends with an error when the connection is closed above.
	_, _ = io.Copy(os.Stdout, s.input)

	fmt.Print("\r\n")

	return nil
}
