package native

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Machine is a machine from its power-on until it is off. A reset does not end it.
type Machine struct {
	// Console carries the log of the board and the units, and is the input and output of a root shell.
	Console net.Conn
	// Records carries what programs in the machine write to history.PipePath.
	Records *os.File

	spec    Spec
	control net.Conn
	off     chan struct{}

	mu        sync.Mutex
	responses *json.Decoder
}

// PowerOn starts a machine on this network. The caller must read Console and Records to their end, and close them.
func (n *Network) PowerOn(spec Spec) (*Machine, error) {
	encoded, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}

	m := &Machine{spec: spec, off: make(chan struct{})}

	var console, records, control *os.File

	defer func() {
		console.Close()
		records.Close()
		control.Close()
	}()

	if m.Console, console, err = socketPair(); err != nil {
		return nil, err
	}

	if m.control, control, err = socketPair(); err != nil {
		return nil, err
	}

	if m.Records, records, err = os.Pipe(); err != nil {
		return nil, err
	}

	m.responses = json.NewDecoder(m.control)

	board := exec.Command(filepath.Join(spec.Root, ProgramPath), "board", string(encoded))
	board.Stdout, board.Stderr, board.ExtraFiles = console, console, []*os.File{console, records, control}
	// In a session of its own, the board outlives Ctrl-C for as long as it needs to clean up.
	board.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Unshareflags: unix.CLONE_NEWNS}

	if err = inNamespace(n.namespace, board.Start); err != nil {
		return nil, fmt.Errorf("power on %s: %w", spec.Name, err)
	}

	go func() {
		// The board reports its own failure on the console.
		_ = board.Wait()

		m.control.Close()
		close(m.off)
	}()

	return m, nil
}

// socketPair returns a connection, and its other end for a child process.
func socketPair() (net.Conn, *os.File, error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, fmt.Errorf("create a socket pair: %w", err)
	}

	own := os.NewFile(uintptr(fds[0]), "socket")
	defer own.Close()

	conn, err := net.FileConn(own)

	return conn, os.NewFile(uintptr(fds[1]), "socket"), err
}

// Off is closed once the machine is off and has released its disks.
func (m *Machine) Off() <-chan struct{} { return m.off }

// PowerCut stops the machine at once, discards what it has not flushed to its disks, and waits until it is off.
func (m *Machine) PowerCut() {
	m.control.Close()
	<-m.off
}

// Do sends a request to the machine's board.
func (m *Machine) Do(request Request) error {
	_, err := m.call(request)

	return err
}

// PID returns the host's process ID of the machine's init. It changes with a reset.
func (m *Machine) PID() (int, error) {
	response, err := m.call(Request{Op: OpPID})

	return response.PID, err
}

func (m *Machine) call(request Request) (Response, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	var response Response

	if json.NewEncoder(m.control).Encode(request) != nil || m.responses.Decode(&response) != nil {
		return response, fmt.Errorf("%s: %s: the machine is off", m.spec.Name, request.Op)
	}

	if response.Error != "" {
		return response, fmt.Errorf("%s: %s: %s", m.spec.Name, request.Op, response.Error)
	}

	return response, nil
}

// Dial connects to a TCP port on the machine's loopback address, which no fault of the network affects.
func (m *Machine) Dial(port int) (conn net.Conn, err error) {
	pid, err := m.PID()
	if err != nil {
		return nil, err
	}

	namespace, err := netns.GetFromPid(pid)
	if err != nil {
		return nil, fmt.Errorf("open the network namespace of %s: %w", m.spec.Name, err)
	}

	err = inNamespace(namespace, func() (err error) {
		conn, err = net.Dial("tcp4", "127.0.0.1:"+strconv.Itoa(port))

		return err
	})

	return conn, errors.Join(err, namespace.Close())
}

// Command returns a command that runs a program in the machine. It fails to start if the machine is off.
func (m *Machine) Command(ctx context.Context, args ...string) *exec.Cmd {
	pid, err := m.PID()

	cmd := Enter(ctx, m.spec.Root, pid, args...)
	if err != nil {
		cmd.Err = err
	}

	return cmd
}

// Enter returns a command that runs a program in the machine with that root directory and init. The program is subject
// to the machine's restrictions, pauses and power cuts.
func Enter(ctx context.Context, root string, pid int, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(root, ProgramPath), append([]string{"enter", strconv.Itoa(pid)}, args...)...)
}
