package testcluster

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Process is a program that a test can stop and start again. It is killed when the test ends, and its output is logged
// if the test failed.
type Process struct {
	// Options apply to the next Start.
	Options

	tb        testing.TB
	name, log string
	// args returns the arguments for the next Start, and prepare, if set, runs before it.
	args    func(Options) []string
	prepare func()

	cmd    *exec.Cmd
	exited chan struct{}
}

// Options configure a process. The zero value is Antler's build with the cluster's defaults.
type Options struct {
	Build Build
	// Config has KEY=VALUE lines for the configuration file, which replace the defaults. For a mount they are -o options.
	Config []string
	// Env has KEY=VALUE pairs, and Args further arguments.
	Env, Args []string
	// Dir is the data directory of a master or metalogger, the disk of a chunkserver, or the mount point. The default is
	// Cluster.Data for a master, and otherwise a new directory.
	Dir string
	// MasterPort replaces the master's port, such as with that of a Link.
	MasterPort string
	// Stdin should be a file or one end of os.Pipe. Stdout, if set, receives the standard output instead of Output.
	Stdin  io.Reader
	Stdout io.Writer
	// ExtraFiles become descriptors 3 and up.
	ExtraFiles []*os.File
}

var sanitizerReport = regexp.MustCompile(`ERROR: \w+Sanitizer|: runtime error: `)

func newProcess(tb testing.TB, name string, options Options, args func(Options) []string) *Process {
	p := &Process{Options: options, tb: tb, name: name, log: filepath.Join(tb.TempDir(), "log"), args: args}
	tb.Cleanup(func() {
		if p.cmd != nil {
			p.Kill()
		}
		if sanitizerReport.MatchString(p.Output()) {
			tb.Errorf("a sanitizer reported an error in %s", name)
		}
		if tb.Failed() {
			tb.Logf("output of %s in %s:\n%s", name, p.Dir, p.Output())
		}
	})
	return p
}

// Start starts the process, which must not be running. It does not wait until the process is ready.
func (p *Process) Start() {
	p.tb.Helper()
	require.False(p.tb, p.Running(), "%s is already running", p.name)
	if p.prepare != nil {
		p.prepare()
	}
	log, err := os.OpenFile(p.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	require.NoError(p.tb, err)
	defer log.Close()

	argv := Argv(p.tb, p.Build, p.name, p.args(p.Options)...)
	cmd := exec.Command(argv[0], argv[1:]...)
	// MooseFS does not free all its memory at exit.
	cmd.Env = append(append(os.Environ(), "ASAN_OPTIONS=detect_leaks=0"), p.Env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = p.Stdin, log, log, p.ExtraFiles
	if p.Stdout != nil {
		cmd.Stdout = p.Stdout
	}
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Second
	require.NoError(p.tb, cmd.Start())

	exited := make(chan struct{})
	p.cmd, p.exited = cmd, exited
	go func() {
		_ = cmd.Wait() // Wait returns the state
		close(exited)
	}()
}

// PID returns the process ID of the last Start.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Running reports whether the process was started and has not exited.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return p.cmd != nil
	}
}

// Signal sends a signal to the process, but not to its children.
func (p *Process) Signal(signal syscall.Signal) {
	p.tb.Helper()
	require.NoError(p.tb, p.cmd.Process.Signal(signal), "signal %s", p.name)
}

// Wait waits until the process has exited, and returns how.
func (p *Process) Wait() *os.ProcessState {
	p.tb.Helper()
	select {
	case <-p.exited:
	case <-time.After(Timeout):
		p.tb.Fatalf("%s did not exit within %s", p.name, Timeout)
	}
	return p.cmd.ProcessState
}

// Kill kills the process and its children, as the end of a container does, and waits until the process has exited.
func (p *Process) Kill() {
	p.tb.Helper()
	_ = syscall.Kill(-p.PID(), syscall.SIGKILL) // they may have exited
	p.Wait()
}

// Stop terminates the process, and requires an orderly exit.
func (p *Process) Stop() {
	p.tb.Helper()
	p.Signal(syscall.SIGTERM)
	state := p.Wait()
	require.True(p.tb, state.Success(), "%s: %s", p.name, state)
}

// Output returns what the process has written in all its runs.
func (p *Process) Output() string {
	text, _ := os.ReadFile(p.log) // missing before the first Start
	return string(text)
}

// AwaitOutput waits until Output contains the text.
func (p *Process) AwaitOutput(text string) {
	p.tb.Helper()
	Await(p.tb, p.name+" to write "+text, func() bool { return strings.Contains(p.Output(), text) })
}

// Timeout limits every wait. It is generous because it only ends tests that have failed.
const Timeout = time.Minute

// Await polls until done returns true, and fails the test after Timeout.
func Await(tb testing.TB, what string, done func() bool) {
	tb.Helper()
	for deadline := time.Now().Add(Timeout); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			tb.Fatalf("timed out waiting for %s", what)
		}
	}
}
