// Package process reads a process's state and scheduler statistics from /proc.
package process

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// CanAnswer reports whether the process might still answer a client. It cannot if it has exited, is a zombie, or is in
// uninterruptible sleep (on suspended I/O) while exiting or with SIGKILL pending. Any other process in uninterruptible
// sleep may just be writing to its disk.
func CanAnswer(pid int) bool {
	stat := processStat(pid)
	if len(stat) == 0 || strings.Contains("ZX", stat[0]) {
		return false
	}

	if stat[0] != "D" {
		return true
	}

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))

	return err == nil && !killPending(string(status)) && !exiting(stat)
}

// Busy reports whether any thread of the process runs, or waits for a CPU, a disk or memory.
func Busy(pid int) bool {
	// A process that has exited has no threads.
	threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))

	for _, thread := range threads {
		id, err := strconv.Atoi(thread.Name())
		if err == nil && (Activity{State: processState(id)}).waitsForResource() {
			return true
		}
	}

	return false
}

// exiting reports whether the process flags include PF_EXITING (linux/sched.h). By then SIGKILL is no longer pending.
func exiting(stat []string) bool {
	const flags, pfExiting = 6, 0x4

	if len(stat) <= flags {
		return false
	}

	set, err := strconv.ParseUint(stat[flags], 10, 32)

	return err == nil && set&pfExiting != 0
}

// killPending reports whether SIGKILL is in a pending-signal mask. Bit N-1 is signal N; see proc_pid_status(5).
func killPending(status string) bool {
	for line := range strings.Lines(status) {
		name, mask, _ := strings.Cut(line, ":")
		if name != "SigPnd" && name != "ShdPnd" {
			continue
		}

		pending, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
		if err == nil && pending&(1<<(unix.SIGKILL-1)) != 0 {
			return true
		}
	}

	return false
}

// Activity is a sample of the scheduler statistics of a single-threaded process.
type Activity struct {
	At time.Time
	// State is the state letter from proc_pid_stat(5), or "" if the process no longer exists.
	State string
	// WaitChannel is the kernel function in which the process waits for I/O, if the kernel reports it.
	WaitChannel string
	// Ran is the time spent on a CPU, and Waited the time spent runnable but waiting for one. Timeslices counts how
	// often the process was scheduled.
	Ran, Waited time.Duration
	Timeslices  uint64
}

// ActivityOf samples /proc/PID/schedstat: CPU time in ns, run queue wait time and timeslices (see sched-stats in the
// kernel documentation).
func ActivityOf(pid int) Activity {
	a := Activity{At: time.Now(), State: processState(pid)}
	if a.State == "D" {
		a.WaitChannel = waitChannel(pid)
	}

	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
	if err != nil {
		return a
	}

	_, err = fmt.Sscan(string(content), &a.Ran, &a.Waited, &a.Timeslices)
	if err != nil {
		return Activity{At: a.At, State: a.State, WaitChannel: a.WaitChannel}
	}

	return a
}

// Exited reports whether the process is gone or a zombie.
func (a Activity) Exited() bool { return a.State == "" || a.State == "Z" }

// spinningShare is the CPU share above which a process is considered to be in a busy loop.
const spinningShare = 0.8

// StuckSince reports whether the process has either not run or run continuously since before: it is stopped, blocked
// indefinitely, or in a busy loop. A process that waits for a disk or a CPU, or alternates between running and
// sleeping, is slow rather than stuck.
func (a Activity) StuckSince(before Activity) bool {
	if a.Timeslices == before.Timeslices {
		return !a.waitsForResource()
	}

	return float64(a.Ran-before.Ran) > spinningShare*float64(a.At.Sub(before.At))
}

// workingShare is the minimum share of time that a working process is running or runnable. A process that only polls
// uses less.
const workingShare = 0.2

// WorkedSince reports whether the process has been working since before: it ran, waited for a CPU, or is waiting for a
// disk.
func (a Activity) WorkedSince(before Activity) bool {
	busy := a.Ran - before.Ran + a.Waited - before.Waited

	return a.State == "D" || float64(busy) >= workingShare*float64(a.At.Sub(before.At))
}

// waitsForResource reports whether the process is waiting for a disk or a CPU. It is false if the process has exited.
func (a Activity) waitsForResource() bool { return a.State == "D" || a.State == "R" }

// DescribeSince returns a human-readable summary of the process's activity since before.
func (a Activity) DescribeSince(before Activity) string {
	if a.State == "" {
		return "the process has exited"
	}

	const ms = time.Millisecond

	return fmt.Sprintf("in %s the process ran for %s in %d timeslices and waited %s for a CPU; its state is %s",
		a.At.Sub(before.At).Round(ms), (a.Ran - before.Ran).Round(ms), a.Timeslices-before.Timeslices, (a.Waited - before.Waited).Round(ms), a.DescribeState())
}

// DescribeState returns the state letter and, if known, the wait channel.
func (a Activity) DescribeState() string {
	if a.WaitChannel == "" {
		return a.State
	}

	return a.State + " in " + a.WaitChannel
}

// waitChannel returns the kernel function in which the process sleeps, or "" if it is unknown.
func waitChannel(pid int) string {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", pid))
	if err != nil || string(content) == "0" {
		return ""
	}

	return string(content)
}

// processState returns the state letter from proc_pid_stat(5), or "" if the process does not exist.
func processState(pid int) string {
	stat := processStat(pid)
	if len(stat) == 0 {
		return ""
	}

	return stat[0]
}

// processStat returns the fields of proc_pid_stat(5) starting at the state, or nil if the process does not exist.
func processStat(pid int) []string {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil
	}

	// The state follows the command name, which is in parentheses and may contain any character.
	return strings.Fields(string(content[strings.LastIndexByte(string(content), ')')+1:]))
}
