package containers

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap/zaptest"

	"antler/api/resources"
)

// withSupervisor runs one supervisor in a synctest bubble.
func withSupervisor(t *testing.T, test func(sv *supervisor, runtime *fakeRuntime)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		runtime := newFakeRuntime()
		sv := newSupervisor("chunkserver", runtime, "/log", zaptest.NewLogger(t), func() {})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})

		go func() {
			defer close(done)

			sv.observeThenRun(ctx)
		}()

		test(sv, runtime)
		cancel()
		<-done
		assert.False(t, runtime.startedTwice, "a second instance was started")
	})
}

func status(sv *supervisor) resources.ContainerStatusSpec {
	s, _ := sv.report()

	return s
}

func daemon(arg string) *resources.ContainerSpecSpec {
	return &resources.ContainerSpecSpec{
		Args: []string{arg}, Restart: true, RestartOnChange: true,
		StopSignal: int(syscall.SIGINT), StopTimeout: 7,
	}
}

// On a loaded CPU, deleting the remains of a canceled start takes a minute.
func TestSupervisorAdoptsWhenSpecArrivesDuringFind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runtime := newFakeRuntime()
		runtime.latency = time.Minute
		runtime.run("mfsmount", *daemon("a"))

		sv := newSupervisor("mfsmount", runtime, "/log", zaptest.NewLogger(t), func() {})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})

		go func() {
			defer close(done)

			sv.run(ctx)
		}()

		synctest.Wait()
		sv.set(daemon("a"))
		assert.Equal(t, "it is being started", status(sv).State(), "no process has exited")
		time.Sleep(runtime.latency)
		synctest.Wait()
		assert.True(t, status(sv).Running)
		assert.True(t, status(sv).Adopted, "a restart would break open files on the mount")

		cancel()
		<-done
	})
}

func TestSupervisorRestartsWithBackoff(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		sv.set(daemon("a"))
		synctest.Wait()
		assert.True(t, status(sv).Running)

		for range 8 {
			runtime.exit("chunkserver", 3)
			synctest.Wait()
			assert.False(t, status(sv).Running, "the exit is reported immediately")
			assert.Equal(t, 3, status(sv).ExitCode)
			time.Sleep(backoffMax)
			synctest.Wait()
			assert.True(t, status(sv).Running)
			time.Sleep(0)
		}

		assert.Equal(t, 8, status(sv).Restarts)
		assert.Equal(t, []string{
			"0s start chunkserver [a]",
			"100ms start chunkserver [a]",
			"5.2s start chunkserver [a]",
			"10.4s start chunkserver [a]",
			"15.8s start chunkserver [a]",
			"21.6s start chunkserver [a]",
			"28.2s start chunkserver [a]",
			"35s start chunkserver [a]",
			"40s start chunkserver [a]",
		}, runtime.log())
	})
}

func TestSupervisorFollowsSpec(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		sv.set(daemon("a"))
		synctest.Wait()
		sv.set(daemon("a"))
		synctest.Wait()
		assert.Equal(t, []string{"0s start chunkserver [a]"}, runtime.log(), "an unchanged spec causes no restart")

		sv.set(daemon("b"))
		synctest.Wait()
		assert.Equal(t, []string{"0s stop chunkserver 2 7s", "0s start chunkserver [b]"}, runtime.log())

		deferred := daemon("c")
		deferred.RestartOnChange = false
		sv.set(deferred)
		synctest.Wait()
		assert.Empty(t, runtime.log(), "the change waits for the old process to exit")

		runtime.exit("chunkserver", 0)
		time.Sleep(time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"100ms start chunkserver [c]"}, runtime.log())

		forced := *deferred
		forced.Generation = 1
		sv.set(&forced)
		synctest.Wait()
		assert.Len(t, runtime.log(), 2, "a new generation always restarts")

		sv.set(nil)
		synctest.Wait()
		assert.Equal(t, []string{"1s stop chunkserver 2 7s"}, runtime.log())
		assert.True(t, sv.isGone())
	})
}

func TestSupervisorHonorsRestartFalse(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		master := daemon("master")
		master.Restart = false
		sv.set(master)
		synctest.Wait()
		runtime.exit("chunkserver", 9)
		time.Sleep(time.Hour)
		synctest.Wait()
		assert.Equal(t, []string{"0s start chunkserver [master]"}, runtime.log())
		assert.Equal(t, "ended with exit code 9", status(sv).State())

		again := *master
		again.Generation = 2
		sv.set(&again)
		synctest.Wait()
		assert.Equal(t, []string{"1h0m0s start chunkserver [master]"}, runtime.log())
		assert.Equal(t, uint64(2), status(sv).Generation)
	})
}

func TestSupervisorReportsBusy(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		synctest.Wait()
		assert.False(t, status(sv).Busy)

		runtime.latency = time.Minute
		sv.set(daemon("a"))
		synctest.Wait()
		assert.True(t, status(sv).Busy)

		time.Sleep(time.Minute)
		synctest.Wait()
		assert.False(t, status(sv).Busy)
		assert.True(t, status(sv).Running)

		runtime.latency = 0
		runtime.setDown(true)
		runtime.exit("chunkserver", 1)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.NotEmpty(t, status(sv).Error)
		assert.False(t, status(sv).Busy, "not busy during the retry backoff")
	})
}

func TestSupervisorRetriesUntilContainerdReturns(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		runtime.setDown(true)
		sv.set(daemon("a"))
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.Contains(t, status(sv).Error, errDown.Error())

		runtime.setDown(false)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.True(t, status(sv).Running)
		assert.Empty(t, status(sv).Error)
		assert.Len(t, runtime.log(), 1)

		// The process exits while containerd is down, and then its spec is removed.
		runtime.setDown(true)
		runtime.exit("chunkserver", 1)
		synctest.Wait()
		assert.False(t, status(sv).Running)
		sv.set(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.False(t, sv.isGone())
		runtime.setDown(false)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.True(t, sv.isGone())
		assert.Empty(t, runtime.log())
	})
}

func TestSupervisorAdoptsRunningTask(t *testing.T) {
	for name, running := range map[string]*resources.ContainerSpecSpec{"same": daemon("a"), "other": daemon("b")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runtime := newFakeRuntime()
				before := runtime.run("chunkserver", *running).PID
				sv := newSupervisor("chunkserver", runtime, "/log", zaptest.NewLogger(t), func() {})
				ctx, cancel := context.WithCancel(t.Context())

				go sv.observeThenRun(ctx)

				time.Sleep(time.Hour)
				synctest.Wait()
				assert.True(t, status(sv).Adopted)
				assert.Empty(t, runtime.log(), "no action without a spec")

				sv.set(daemon("a"))
				synctest.Wait()
				assert.Equal(t, name == "same", status(sv).PID == before)
				assert.Equal(t, Digest(*daemon("a")), status(sv).Digest)
				cancel()
				synctest.Wait()
				assert.NotNil(t, runtime.tasks["chunkserver"], "tasks outlive antlerd")
			})
		})
	}
}

// A stopped spec only prepares a spare. A start uses the spare, and the next spare is created after spareDelay.
func TestSupervisorMaintainsSpare(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		want := daemon("a")
		want.Restart, want.Spare, want.Stopped = false, true, true
		sv.set(want)
		synctest.Wait()
		assert.False(t, status(sv).Running)
		assert.Equal(t, []string{"0s prepare chunkserver [a]"}, runtime.log())

		run := *want
		run.Stopped = false
		sv.set(&run)
		synctest.Wait()
		assert.True(t, status(sv).Running)
		assert.Equal(t, []string{"0s start the spare of chunkserver [a]"}, runtime.log())

		time.Sleep(spareDelay + time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"15s prepare chunkserver [a]"}, runtime.log())

		// After an exit, Standby confirms that no start is pending, and the next generation uses the spare
		// immediately.
		runtime.exit("chunkserver", 1)
		synctest.Wait()
		assert.False(t, status(sv).Standby)

		end := *want
		end.Generation = 1
		sv.set(&end)
		synctest.Wait()
		assert.True(t, status(sv).Standby)
		assert.Equal(t, uint64(1), status(sv).StandbyGeneration)
		assert.Empty(t, runtime.log())

		next := run
		next.Generation = 2
		sv.set(&next)
		synctest.Wait()
		assert.Equal(t, []string{"16s start the spare of chunkserver [a]"}, runtime.log())

		// After another stop, a new spare is prepared.
		sv.set(want)
		synctest.Wait()
		assert.False(t, status(sv).Running)
		assert.Equal(t, []string{"16s stop chunkserver 2 7s"}, runtime.log())

		time.Sleep(spareDelay + time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"31s prepare chunkserver [a]"}, runtime.log())

		sv.set(nil)
		synctest.Wait()
		assert.Equal(t, []string{"32s remove the spare of chunkserver"}, runtime.log())
	})
}

func TestSupervisorReplacesCrashedSpare(t *testing.T) {
	withSupervisor(t, func(sv *supervisor, runtime *fakeRuntime) {
		want := daemon("a")
		want.Spare, want.SpareEnv, want.Stopped = true, []string{"WAIT=1"}, true
		sv.set(want)
		time.Sleep(2*spareDelay + time.Second)
		assert.Equal(t, []string{"0s prepare chunkserver [a]"}, runtime.log())

		runtime.killSpares()
		time.Sleep(3 * spareDelay)
		assert.Equal(t, []string{"45s remove the spare of chunkserver", "45s prepare chunkserver [a]"}, runtime.log())
	})
}
