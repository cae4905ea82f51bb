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

// CanAnswer reports whether the process may still answer a client. One
// that is gone, a zombie, or in uninterruptible sleep (on frozen I/O) at its end or with
// SIGKILL pending can't. Else it may only be writing to its disk.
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

// exiting looks at the kernel's flags of a process for PF_EXITING (linux/sched.h): SIGKILL isn't pending any more then.
func exiting(stat []string) bool {
	const flags, pfExiting = 6, 0x4

	if len(stat) <= flags {
		return false
	}

	set, err := strconv.ParseUint(stat[flags], 10, 32)

	return err == nil && set&pfExiting != 0
}

// killPending looks for SIGKILL in the masks of pending signals, of which bit N-1 is signal N: proc_pid_status(5).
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

// Activity is what the kernel's scheduler says of a process of one thread.
type Activity struct {
	At time.Time
	// State is the letter of proc_pid_stat(5), "" when the process is gone.
	State string
	// WaitsIn is the kernel's function in which it waits for a disk, where the kernel says.
	WaitsIn string
	// Ran is for how long it has run, Waited for how long it was ready to and had
	// no processor, Turns how often it began to.
	Ran, Waited time.Duration
	Turns       uint64
}

// ActivityOf looks at /proc/PID/schedstat (sched-stats in the kernel's
// documentation: time spent on the cpu in ns, time spent waiting, timeslices).
func ActivityOf(pid int) Activity {
	a := Activity{At: time.Now(), State: processState(pid)}
	if a.State == "D" {
		a.WaitsIn = waitsIn(pid)
	}

	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
	if err != nil {
		return a
	}

	_, err = fmt.Sscan(string(content), &a.Ran, &a.Waited, &a.Turns)
	if err != nil {
		return Activity{At: a.At, State: a.State, WaitsIn: a.WaitsIn}
	}

	return a
}

// spinning is the share of the time that a process runs which never sleeps.
const spinning = 0.8

// StuckSince reports whether the process has done nothing since before, or
// nothing but run: it is stopped, waits for what never comes, or is in a loop.
// One that waits for a disk or a processor, or runs and sleeps by turns, is slow.
func (a Activity) StuckSince(before Activity) bool {
	if a.Turns == before.Turns {
		return !a.waits()
	}

	return float64(a.Ran-before.Ran) > spinning*float64(a.At.Sub(before.At))
}

// working is the least share of the time that a process at work runs, or would if it
// had a processor. One that polls takes less.
const working = 0.2

// WorkedSince reports whether the process was at work since before: it ran, waited for
// a processor, or waits for a disk.
func (a Activity) WorkedSince(before Activity) bool {
	busy := a.Ran - before.Ran + a.Waited - before.Waited

	return a.State == "D" || float64(busy) >= working*float64(a.At.Sub(before.At))
}

// waits says that it waits for a disk or a processor. One that is gone doesn't.
func (a Activity) waits() bool { return a.State == "D" || a.State == "R" }

// Since says what the process has done since before, for people.
func (a Activity) Since(before Activity) string {
	if a.State == "" {
		return "it is gone"
	}

	const ms = time.Millisecond

	return fmt.Sprintf("in %s it ran %s in %d turns and waited %s for a processor; its state is %s",
		a.At.Sub(before.At).Round(ms), (a.Ran - before.Ran).Round(ms), a.Turns-before.Turns, (a.Waited - before.Waited).Round(ms), a.Where())
}

// Where is the process's state, and the kernel's function in which it is, for people.
func (a Activity) Where() string {
	if a.WaitsIn == "" {
		return a.State
	}

	return a.State + " in " + a.WaitsIn
}

// waitsIn is the function in which the kernel keeps the process, "" where it isn't told.
func waitsIn(pid int) string {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/wchan", pid))
	if err != nil || string(content) == "0" {
		return ""
	}

	return string(content)
}

// processState is the letter of proc_pid_stat(5), or "" when the process is gone.
func processState(pid int) string {
	stat := processStat(pid)
	if len(stat) == 0 {
		return ""
	}

	return stat[0]
}

// processStat is what proc_pid_stat(5) has from the state on; nothing when the process is gone.
func processStat(pid int) []string {
	content, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil
	}

	// That follows the command, which stands in parentheses and may hold anything.
	return strings.Fields(string(content[strings.LastIndexByte(string(content), ')')+1:]))
}
