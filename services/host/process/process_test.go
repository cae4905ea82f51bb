package process_test

import (
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/services/host/process"
)

func TestProcessCanAnswer(t *testing.T) {
	require.True(t, process.CanAnswer(os.Getpid()))

	gone := exec.Command("true")
	require.NoError(t, gone.Run())
	require.False(t, process.CanAnswer(gone.Process.Pid))
}

func TestStuckSinceAndWorkedSince(t *testing.T) {
	at := time.Unix(100, 0)
	before := process.Activity{At: at, Ran: time.Second, Waited: time.Second, Timeslices: 50}

	const ms = time.Millisecond

	for _, test := range []struct {
		name          string
		state         string
		ran, waited   time.Duration
		turns         uint64
		stuck, worked bool
	}{
		{"stopped", "T", 0, 0, 0, true, false},
		{"waits for a lock", "S", 0, 0, 0, true, false},
		{"waits for its disk", "D", 0, 0, 0, false, true},
		{"starved of CPU", "R", 0, 990 * ms, 0, false, true},
		{"exited", "", 0, 0, 0, true, false},
		{"busy loop", "R", 950 * ms, 0, 20, true, true},
		{"works", "S", 300 * ms, 0, 90, false, true},
		{"polls", "S", 90 * ms, 20 * ms, 90, false, false},
	} {
		after := process.Activity{
			At: at.Add(time.Second), State: test.state,
			Ran: before.Ran + test.ran, Waited: before.Waited + test.waited, Timeslices: before.Timeslices + test.turns,
		}
		assert.Equal(t, test.stuck, after.StuckSince(before), test.name)
		assert.Equal(t, test.worked, after.WorkedSince(before), test.name)
	}
}

func TestActivityDescription(t *testing.T) {
	before := process.Activity{At: time.Unix(100, 0), State: "S", Ran: time.Second, Waited: time.Second, Timeslices: 50}
	after := process.Activity{At: time.Unix(110, 0), State: "R", Ran: 2 * time.Second, Waited: 9 * time.Second, Timeslices: 70}

	assert.Equal(t, "in 10s the process ran for 1s in 20 timeslices and waited 8s for a CPU; its state is R", after.DescribeSince(before))

	after.State, after.WaitChannel = "D", "jbd2_log_wait_commit"
	assert.Contains(t, after.DescribeSince(before), "its state is D in jbd2_log_wait_commit")

	assert.Equal(t, "the process has exited", process.Activity{}.DescribeSince(before))
}

// Checks the assumption behind StuckSince against the real kernel: a stopped process gets no timeslices.
func TestActivityOfStoppedProcess(t *testing.T) {
	sleeper := exec.Command("sh", "-c", "kill -STOP $$; while :; do :; done")
	require.NoError(t, sleeper.Start())

	t.Cleanup(func() {
		_ = sleeper.Process.Signal(syscall.SIGKILL)
		_ = sleeper.Wait()
	})

	require.Eventually(t, func() bool {
		return process.ActivityOf(sleeper.Process.Pid).State == "T"
	}, 5*time.Second, time.Millisecond)

	before := process.ActivityOf(sleeper.Process.Pid)
	require.True(t, process.ActivityOf(sleeper.Process.Pid).StuckSince(before))

	require.NoError(t, sleeper.Process.Signal(syscall.SIGCONT))
	require.Eventually(t, func() bool {
		return process.ActivityOf(sleeper.Process.Pid).Timeslices > before.Timeslices
	}, 5*time.Second, time.Millisecond)
}
