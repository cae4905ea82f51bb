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
func keep(t *testing.T, test func(k *keeper, runtime *fakeRuntime)) {
	t.Helper()

	synctest.Test(t, func(t *testing.T) {
		runtime := newFakeRuntime()
		k := newKeeper("chunkserver", runtime, "/log", zaptest.NewLogger(t), func() {})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})

		go func() {
			defer close(done)

			k.hold(ctx)
		}()

		test(k, runtime)
		cancel()
		<-done
		assert.False(t, runtime.twice, "a second instance was started")
	})
}

func status(k *keeper) resources.ContainerStatusSpec {
	s, _ := k.report()

	return s
}

func daemon(arg string) *resources.ContainerSpecSpec {
	return &resources.ContainerSpecSpec{
		Args: []string{arg}, Restart: true, RestartOnChange: true,
		StopSignal: int(syscall.SIGINT), StopTimeout: 7,
	}
}

// On a loaded CPU, deleting the remains of a canceled start takes a minute.
func TestKeeperHearsWhatIsWantedWhileItLooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runtime := newFakeRuntime()
		runtime.slow = time.Minute
		runtime.run("mfsmount", *daemon("a"))

		k := newKeeper("mfsmount", runtime, "/log", zaptest.NewLogger(t), func() {})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})

		go func() {
			defer close(done)

			k.run(ctx)
		}()

		synctest.Wait()
		k.set(daemon("a"))
		assert.Equal(t, "no process has exited", status(k).State(), "nothing has ended")
		time.Sleep(runtime.slow)
		synctest.Wait()
		assert.True(t, status(k).Running)
		assert.True(t, status(k).Adopted, "a restart would break open files on the mount")

		cancel()
		<-done
	})
}

func TestKeeperRestartsWithBackoff(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		k.set(daemon("a"))
		synctest.Wait()
		assert.True(t, status(k).Running)

		for range 8 {
			runtime.end("chunkserver", 3)
			synctest.Wait()
			assert.False(t, status(k).Running, "the exit is reported immediately")
			assert.Equal(t, 3, status(k).ExitCode)
			time.Sleep(backoffMax)
			synctest.Wait()
			assert.True(t, status(k).Running)
			time.Sleep(0)
		}

		assert.Equal(t, 8, status(k).Restarts)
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

func TestKeeperFollowsItsSpec(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		k.set(daemon("a"))
		synctest.Wait()
		k.set(daemon("a"))
		synctest.Wait()
		assert.Equal(t, []string{"0s start chunkserver [a]"}, runtime.log(), "an unchanged spec causes no restart")

		k.set(daemon("b"))
		synctest.Wait()
		assert.Equal(t, []string{"0s stop chunkserver 2 7s", "0s start chunkserver [b]"}, runtime.log())

		patient := daemon("c")
		patient.RestartOnChange = false
		k.set(patient)
		synctest.Wait()
		assert.Empty(t, runtime.log(), "the change waits for the old process to exit")

		runtime.end("chunkserver", 0)
		time.Sleep(time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"100ms start chunkserver [c]"}, runtime.log())

		forced := *patient
		forced.Generation = 1
		k.set(&forced)
		synctest.Wait()
		assert.Len(t, runtime.log(), 2, "a new generation always restarts")

		k.set(nil)
		synctest.Wait()
		assert.Equal(t, []string{"1s stop chunkserver 2 7s"}, runtime.log())
		assert.True(t, k.isGone())
	})
}

func TestKeeperLeavesWhatEndedAlone(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		master := daemon("master")
		master.Restart = false
		k.set(master)
		synctest.Wait()
		runtime.end("chunkserver", 9)
		time.Sleep(time.Hour)
		synctest.Wait()
		assert.Equal(t, []string{"0s start chunkserver [master]"}, runtime.log())
		assert.Equal(t, "ended with exit code 9", status(k).State())

		again := *master
		again.Generation = 2
		k.set(&again)
		synctest.Wait()
		assert.Equal(t, []string{"1h0m0s start chunkserver [master]"}, runtime.log())
		assert.Equal(t, uint64(2), status(k).Generation)
	})
}

func TestKeeperTellsThatItIsBusy(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		synctest.Wait()
		assert.False(t, status(k).Busy)

		runtime.slow = time.Minute
		k.set(daemon("a"))
		synctest.Wait()
		assert.True(t, status(k).Busy)

		time.Sleep(time.Minute)
		synctest.Wait()
		assert.False(t, status(k).Busy)
		assert.True(t, status(k).Running)

		runtime.slow = 0
		runtime.setDown(true)
		runtime.end("chunkserver", 1)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.NotEmpty(t, status(k).Error)
		assert.False(t, status(k).Busy, "not busy during the retry backoff")
	})
}

func TestKeeperConvergesWhenContainerdReturns(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		runtime.setDown(true)
		k.set(daemon("a"))
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.Contains(t, status(k).Error, errDown.Error())

		runtime.setDown(false)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.True(t, status(k).Running)
		assert.Empty(t, status(k).Error)
		assert.Len(t, runtime.log(), 1)

		// The process exits while containerd is down, and then its spec is removed.
		runtime.setDown(true)
		runtime.end("chunkserver", 1)
		synctest.Wait()
		assert.False(t, status(k).Running)
		k.set(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		assert.False(t, k.isGone())
		runtime.setDown(false)
		time.Sleep(backoffMax)
		synctest.Wait()
		assert.True(t, k.isGone())
		assert.Empty(t, runtime.log())
	})
}

func TestKeeperAdopts(t *testing.T) {
	for name, running := range map[string]*resources.ContainerSpecSpec{"same": daemon("a"), "other": daemon("b")} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				runtime := newFakeRuntime()
				before := runtime.run("chunkserver", *running).PID
				k := newKeeper("chunkserver", runtime, "/log", zaptest.NewLogger(t), func() {})
				ctx, cancel := context.WithCancel(t.Context())

				go k.hold(ctx)

				time.Sleep(time.Hour)
				synctest.Wait()
				assert.True(t, status(k).Adopted)
				assert.Empty(t, runtime.log(), "no action without a spec")

				k.set(daemon("a"))
				synctest.Wait()
				assert.Equal(t, name == "same", status(k).PID == before)
				assert.Equal(t, Digest(*daemon("a")), status(k).Digest)
				cancel()
				synctest.Wait()
				assert.NotNil(t, runtime.tasks["chunkserver"], "tasks outlive antlerd")
			})
		})
	}
}

// A stopped spec only prepares a spare. A start uses the spare, and the next spare is created after spareDelay.
func TestKeeperKeepsASpare(t *testing.T) {
	keep(t, func(k *keeper, runtime *fakeRuntime) {
		want := daemon("a")
		want.Restart, want.Spare, want.Stopped = false, true, true
		k.set(want)
		synctest.Wait()
		assert.False(t, status(k).Running)
		assert.Equal(t, []string{"0s prepare chunkserver [a]"}, runtime.log())

		run := *want
		run.Stopped = false
		k.set(&run)
		synctest.Wait()
		assert.True(t, status(k).Running)
		assert.Equal(t, []string{"0s start the spare of chunkserver [a]"}, runtime.log())

		time.Sleep(spareDelay + time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"15s prepare chunkserver [a]"}, runtime.log())

		// After an exit, Standby confirms that no start is pending, and the next generation uses the spare
		// immediately.
		runtime.end("chunkserver", 1)
		synctest.Wait()
		assert.False(t, status(k).Standby)

		end := *want
		end.Generation = 1
		k.set(&end)
		synctest.Wait()
		assert.True(t, status(k).Standby)
		assert.Equal(t, uint64(1), status(k).StandbyGeneration)
		assert.Empty(t, runtime.log())

		next := run
		next.Generation = 2
		k.set(&next)
		synctest.Wait()
		assert.Equal(t, []string{"16s start the spare of chunkserver [a]"}, runtime.log())

		// After another stop, a new spare is prepared.
		k.set(want)
		synctest.Wait()
		assert.False(t, status(k).Running)
		assert.Equal(t, []string{"16s stop chunkserver 2 7s"}, runtime.log())

		time.Sleep(spareDelay + time.Second)
		synctest.Wait()
		assert.Equal(t, []string{"31s prepare chunkserver [a]"}, runtime.log())

		k.set(nil)
		synctest.Wait()
		assert.Equal(t, []string{"32s remove the spare of chunkserver"}, runtime.log())
	})
}
