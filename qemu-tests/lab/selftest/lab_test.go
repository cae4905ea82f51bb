//go:build vm

// Package selftest tests the native lab itself, on machines without Antler. Each test has a lab of its own, and they
// run side by side.
package selftest

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab"
)

const (
	root = "../../../build/native/root"
	// timeout stops a test that hangs.
	timeout = 2 * time.Minute
)

// bench is a running lab.
type bench struct {
	*testing.T
	*lab.Cluster

	ctx context.Context
}

func start(t *testing.T, options lab.Options) bench {
	t.Helper()
	t.Parallel()

	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)

	options.Dir, options.Image, options.Progress = t.TempDir(), lab.PlainImage(root), io.Discard

	c, err := lab.New(ctx, options)
	require.NoError(t, err)

	t.Cleanup(func() {
		c.Close()

		for _, m := range c.Machines {
			for _, line := range m.Console().Lines(0) {
				if strings.HasPrefix(line.Text, "board: ") && !strings.Contains(line.Text, "watchdog resets") {
					t.Errorf("%s: %s", m.Name, line.Text)
				}
			}
		}
	})

	require.NoError(t, c.PowerOn(ctx, c.Machines...))

	return bench{T: t, Cluster: c, ctx: ctx}
}

// try runs a shell command on the machine, and returns its output.
func (b bench) try(m *lab.Machine, command string) (string, error) {
	output, err := m.Command(b.ctx, "sh", "-ec", command).CombinedOutput()

	return strings.TrimSpace(string(output)), err
}

// run is try for a command that must succeed.
func (b bench) run(m *lab.Machine, command string) string {
	b.Helper()

	output, err := b.try(m, command)
	require.NoError(b.T, err, "%s: %s", command, output)

	return output
}

// cycle cuts the machine's power and boots it again.
func (b bench) cycle(m *lab.Machine) {
	b.Helper()

	b.PowerCut(m)
	require.NoError(b.T, b.PowerOn(b.ctx, m))
}
