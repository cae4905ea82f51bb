package containers

import (
	"bytes"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// startSpareShell starts the shell command of a spare.
func startSpareShell(t *testing.T, paths Paths, env []string, args ...string) (*exec.Cmd, *bytes.Buffer) {
	t.Helper()

	require.NoError(t, os.MkdirAll(paths.etc("spare"), 0o755))
	require.NoError(t, paths.makePipe("spare"))

	line := spareArgs(paths.pipe("spare"), resources.ContainerSpecSpec{Args: args, SpareEnv: env})
	cmd := exec.Command(line[0], line[1:]...)
	output := &bytes.Buffer{}
	cmd.Stdout = output
	require.NoError(t, cmd.Start())

	return cmd, output
}

func TestTriggerSpareExecsProgram(t *testing.T) {
	paths := DefaultPaths(t.TempDir())
	cmd, output := startSpareShell(t, paths, nil, "/bin/echo", "two words", "$0")

	require.Eventually(t, func() bool { return paths.triggerSpare("spare") == nil }, 10*time.Second, time.Millisecond)
	require.NoError(t, cmd.Wait())
	assert.Equal(t, "two words $0\n", output.String())

	// The spare no longer waits, and a started program is not canceled.
	require.Error(t, paths.triggerSpare("spare"))

	canceled, err := paths.cancelSpare("spare")
	require.NoError(t, err)
	assert.False(t, canceled)
}

func TestProgramThatWaitsByItself(t *testing.T) {
	paths := DefaultPaths(t.TempDir())
	waiting, started := paths.Run+"/waiting", paths.Run+"/started"
	cmd, _ := startSpareShell(t, paths, []string{"WAIT=1"}, shell, "-c", `: >"$0"; read -r _; exec </dev/null; : >"$1"; exec sleep 60`, waiting, started)

	defer cmd.Wait()
	defer cmd.Process.Kill()

	awaitFile := func(path string) {
		require.Eventually(t, func() bool { _, err := os.Stat(path); return err == nil }, 10*time.Second, time.Millisecond)
	}

	awaitFile(waiting)

	isSpare, err := paths.cancelSpare("spare")
	require.NoError(t, err)
	require.True(t, isSpare)
	require.NoFileExists(t, started)

	require.NoError(t, paths.triggerSpare("spare"))
	awaitFile(started)

	isSpare, err = paths.cancelSpare("spare")
	require.NoError(t, err)
	require.False(t, isSpare, "the next antlerd would kill the started program")
}

func TestCancelSpare(t *testing.T) {
	paths := DefaultPaths(t.TempDir())
	cmd, output := startSpareShell(t, paths, nil, "/bin/echo", "never")

	require.Eventually(t, func() bool {
		canceled, err := paths.cancelSpare("spare")

		return err == nil && canceled
	}, 10*time.Second, time.Millisecond)
	require.Error(t, cmd.Wait())
	assert.Empty(t, output.String())
}

func TestStartPipeWithoutSpare(t *testing.T) {
	paths := DefaultPaths(t.TempDir())

	canceled, err := paths.cancelSpare("missing")
	require.NoError(t, err)
	assert.False(t, canceled)
	require.Error(t, paths.triggerSpare("missing"))
}
