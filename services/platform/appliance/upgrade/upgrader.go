package upgrade

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
)

// Upgrader upgrades this node.
type Upgrader struct {
	Device BootDevice
	Paths  Paths

	mu sync.Mutex
}

// Inspect returns the node's boot and upgrade state.
func (u *Upgrader) Inspect() (Info, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	return inspect(u.Device, u.Paths)
}

// Upgrade writes the image to the inactive slot, schedules a trial boot, and returns the slot's name. It calls
// checkRestart between the two steps. If that fails, Upgrade returns its error and the node keeps booting the running
// slot.
func (u *Upgrader) Upgrade(ctx context.Context, image Image, data io.Reader, progress Progress, checkRestart func(context.Context) error) (string, error) {
	if !u.mu.TryLock() {
		return "", refused("another upgrade of this node is in progress")
	}
	defer u.mu.Unlock()

	boot, err := u.Paths.BootInfo()
	if err != nil {
		return "", err
	}

	if reason := notUpgradable(boot); reason != "" {
		return "", refused("%s", reason)
	}

	slot, err := Write(ctx, u.Device, boot, image, data, progress)
	if err != nil {
		return "", err
	}

	err = checkRestart(ctx)
	if err != nil {
		return "", err
	}

	err = ScheduleTrial(u.Device, boot.Slot)
	if err != nil {
		return "", err
	}

	// Write the record last, so that it never describes a trial boot that was not scheduled.
	return slot, Record{Slot: slot}.Write(u.Paths.Record)
}

// rebootSignal makes systemd reboot cleanly: SIGRTMIN+5, see systemd(1).
const rebootSignal = syscall.Signal(34 + 5)

// Restart starts a clean reboot of the machine.
func (u *Upgrader) Restart() error {
	err := syscall.Kill(1, rebootSignal)
	if err != nil {
		return fmt.Errorf("reboot this machine: %w", err)
	}

	return nil
}

// FinishTrial commits the running slot if trialErr is nil. Otherwise it records the failure and reboots, which rolls
// back to the previous slot.
func (u *Upgrader) FinishTrial(trialErr error, stopGuard func() error) error {
	boot, err := u.Paths.BootInfo()
	if err != nil {
		return err
	}

	if trialErr != nil {
		err = Record{Slot: boot.Slot, Outcome: fmt.Sprintf("slot %s was tried and given up: %v", boot.Slot, trialErr)}.Write(u.Paths.Record)

		return errors.Join(err, u.Restart())
	}

	err = Commit(u.Device, boot.Slot)
	if err != nil {
		return err // the guard keeps running and rolls the node back
	}

	return errors.Join(
		Record{Slot: boot.Slot, Outcome: fmt.Sprintf("slot %s was committed", boot.Slot)}.Write(u.Paths.Record),
		stopGuard(),
	)
}
