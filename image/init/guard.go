package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"antler/image/slots"
)

// guardArgument runs this program as the trial guard, a watchdog for a trial boot.
const guardArgument = "guard"

// trialTimeout limits how long an uncommitted system may run. antlerd rolls back earlier and cleanly (package
// upgrade); the guard covers a system in which antlerd cannot. The guard runs from the initrd's memory and outlives
// init. init is itself part of the new system, so a kernel that hangs before it starts init needs a manual power
// cycle.
const trialTimeout = 20 * time.Minute

// startGuard starts the trial guard and records its PID, so that committing the system can stop it.
func startGuard() error {
	guard, err := os.StartProcess("/init", []string{"/init", guardArgument}, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return fmt.Errorf("start the trial guard: %w", err)
	}
	return os.WriteFile(slots.GuardFile, []byte(strconv.Itoa(guard.Pid)), 0o644)
}

// guard resets the machine after the timeout, unless the process is killed first.
func guard(after time.Duration, sleep func(time.Duration), reset func() error) {
	sleep(after)
	fmt.Fprintf(os.Stderr, "antler init: the trial system was not committed within %v: rebooting into the previous system\n", after)
	if err := reset(); err != nil {
		fmt.Fprintln(os.Stderr, "antler init: reset:", err)
	}
}

func reset() error { return unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART) }
