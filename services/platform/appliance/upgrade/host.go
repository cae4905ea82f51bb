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
type Host struct {
	Card  Card
	Paths Paths

	mu sync.Mutex
}

// Inspect returns the node's boot and upgrade state.
func (h *Host) Look() (Info, error) {
	h.mu.Lock()
	defer h.mu.Unlock()

	return Look(h.Card, h.Paths)
}

// Upgrade writes the image to the inactive slot, schedules a trial boot, and returns the slot's name. It calls
// checkRestart between the two steps. If that fails, Upgrade returns its error and the node keeps booting the running
// slot.
func (h *Host) Upgrade(ctx context.Context, system System, data io.Reader, progress Progress, mayTry func(context.Context) error) (string, error) {
	if !h.mu.TryLock() {
		return "", refused("another upgrade of this node is in progress")
	}
	defer h.mu.Unlock()

	started, err := h.Paths.Started()
	if err != nil {
		return "", err
	}

	if why := notUpgradable(started); why != "" {
		return "", refused("%s", why)
	}

	slot, err := Write(ctx, h.Card, started, system, data, progress)
	if err != nil {
		return "", err
	}

	err = mayTry(ctx)
	if err != nil {
		return "", err
	}

	err = Try(h.Card, started.Slot)
	if err != nil {
		return "", err
	}

	// Write the record last, so that it never describes a trial boot that was not scheduled.
	return slot, Record{Slot: slot}.Write(h.Paths.Record)
}

// rebootSignal makes systemd reboot cleanly: SIGRTMIN+5, see systemd(1).
const rebootSignal = syscall.Signal(34 + 5)

// Restart starts a clean reboot of the machine.
func (h *Host) Restart() error {
	err := syscall.Kill(1, rebootSignal)
	if err != nil {
		return fmt.Errorf("reboot this machine: %w", err)
	}

	return nil
}

// FinishTrial commits the running slot if trialErr is nil. Otherwise it records the failure and reboots, which rolls
// back to the previous slot.
func (h *Host) Settle(verdict error, endGuard func() error) error {
	started, err := h.Paths.Started()
	if err != nil {
		return err
	}

	if verdict != nil {
		err = Record{Slot: started.Slot, Outcome: fmt.Sprintf("slot %s was tried and given up: %v", started.Slot, verdict)}.Write(h.Paths.Record)

		return errors.Join(err, h.Restart())
	}

	err = Commit(h.Card, started.Slot)
	if err != nil {
		return err // the guard keeps running and rolls the node back
	}

	return errors.Join(
		Record{Slot: started.Slot, Outcome: fmt.Sprintf("slot %s was committed", started.Slot)}.Write(h.Paths.Record),
		endGuard(),
	)
}
