package testcluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
)

// Mount is an mfsmount process, whose Dir is the mount point.
//
// A test that stops the master should not hold files open there itself, but use Run or Begin: each child process that
// the test binary starts would block while it closes the inherited descriptor.
type Mount struct{ *Process }

// mountOptions report errors instead of retrying, as Antler's mounts do, and keep the process small.
var mountOptions = []string{"mfserroronlostchunk", "mfserroronnospace", "mfsfsyncmintime=0.0", "mfsnice=0", "mfswritecachesize=16"}

// Mount waits for the master, mounts the file system, and waits until it is mounted.
func (c *Cluster) Mount(options Options) Mount {
	c.tb.Helper()
	if options.Dir == "" {
		options.Dir = c.tb.TempDir()
	}
	m := Mount{newProcess(c.tb, "mfsmount", options, func(o Options) []string {
		all := strings.Join(slices.Concat(mountOptions, o.Config), ",")
		return slices.Concat([]string{"-f", "-H", c.Address, "-P", o.port(ClientPort), "-o", all}, o.Args, []string{o.Dir})
	})}
	m.prepare = m.detach
	c.tb.Cleanup(m.detach)
	c.AwaitMaster()
	m.Start()
	m.AwaitMounted()
	return m
}

// detach removes the mount of a process that was killed or is about to be. It aborts pending requests: mfsmount
// cannot exit while one of its own threads waits for the mount.
func (m Mount) detach() { _ = syscall.Unmount(m.Dir, syscall.MNT_FORCE|syscall.MNT_DETACH) }

// AwaitMounted waits until the file system is mounted, as after Start.
func (m Mount) AwaitMounted() {
	m.tb.Helper()
	Await(m.tb, "mfsmount to mount", func() bool {
		require.True(m.tb, m.Running(), "mfsmount exited")
		_, err := os.Stat(filepath.Join(m.Dir, ".masterinfo"))
		return err == nil
	})
}

// Begin starts a shell script (sh -e) in the mount. await requires success within Timeout and returns the output.
func (m Mount) Begin(script string) (await func() string) {
	var out []byte
	done := make(chan error, 1)
	// The shell changes the directory, because starting a process blocks other goroutines' starts until it has.
	cmd := exec.CommandContext(m.tb.Context(), "sh", "-ec", `cd "$0"; `+script, m.Dir)
	go func() {
		var err error
		out, err = cmd.CombinedOutput()
		done <- err
	}()
	return func() string {
		m.tb.Helper()
		select {
		case err := <-done:
			require.NoError(m.tb, err, "%s: %s", script, out)
		case <-time.After(Timeout):
			m.tb.Fatalf("%s: timed out after %s", script, Timeout)
		}
		return string(out)
	}
}

// Run is like Begin, but waits for the script.
func (m Mount) Run(script string) string {
	m.tb.Helper()
	return m.Begin(script)()
}
