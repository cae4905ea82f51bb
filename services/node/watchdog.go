package node

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Watchdog is the host's hardware or software watchdog. Unless it is fed in time, it resets the machine even if
// antlerd or the kernel hangs.
type Watchdog struct {
	path    string
	timeout time.Duration

	mu         sync.Mutex
	device     *os.File // nil until opened
	timeoutErr error    // the result of setting the timeout
	disarmed   bool
}

// NewWatchdog returns the watchdog at path. The device need not exist yet.
func NewWatchdog(path string, timeout time.Duration) *Watchdog {
	return &Watchdog{path: path, timeout: timeout}
}

// WatchdogState is the sysfs file that shows whether the first watchdog, /dev/watchdog, is armed
// (Documentation/ABI/testing/sysfs-class-watchdog).
const WatchdogState = "/sys/class/watchdog/watchdog0/state"

// WatchdogIdle reports whether the state file shows an inactive watchdog. It returns false if the state is unknown.
func WatchdogIdle(state string) bool {
	content, err := os.ReadFile(state)

	return err == nil && string(content) == "inactive\n"
}

// Arm opens the device, which arms the watchdog, unless it is already open. The kernel rounds the timeout to a value
// that the device supports: at most 15 s on a Raspberry Pi. If the requested timeout could not be set, the watchdog is
// still armed and every call returns the same error.
func (w *Watchdog) Arm() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.device != nil {
		return w.timeoutErr
	}

	device, err := os.OpenFile(w.path, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("open watchdog: %w", err)
	}

	requested := int(w.timeout.Round(time.Second).Seconds())
	// If this fails, the device keeps its current timeout and is still armed.
	setErr := unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETTIMEOUT, requested)
	actual, getErr := unix.IoctlGetInt(int(device.Fd()), unix.WDIOC_GETTIMEOUT)

	w.device, w.timeoutErr = device, checkTimeout(requested, actual, setErr, getErr)

	return w.timeoutErr
}

// checkTimeout checks the result of setting the timeout, in seconds. A timeout shorter than requested is acceptable.
func checkTimeout(requested, actual int, setErr, getErr error) error {
	const advice = "use a watchdog driver that supports this timeout"

	switch {
	case getErr != nil:
		return fmt.Errorf("set watchdog timeout to %d s: cannot read it back: %w: %s", requested, errors.Join(setErr, getErr), advice)
	case setErr != nil:
		return fmt.Errorf("set watchdog timeout to %d s: it remains %d s: %w: %s", requested, actual, setErr, advice)
	case actual > requested:
		return fmt.Errorf("set watchdog timeout to %d s: the device uses %d s: %s", requested, actual, advice)
	}

	return nil
}

// Feed restarts the watchdog's timer. It does nothing if the watchdog has not been armed.
func (w *Watchdog) Feed() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.device == nil {
		return nil
	}

	_, err := w.device.Write([]byte{0})
	if err != nil {
		return fmt.Errorf("feed watchdog: %w", err)
	}

	return nil
}

// Disarm stops the watchdog. A watchdog that is only closed, as in a crash, keeps running and resets the machine.
// Disarm is idempotent, and the watchdog cannot be armed again.
func (w *Watchdog) Disarm() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.device == nil || w.disarmed {
		return nil
	}

	_, err := w.device.Write([]byte("V"))
	if err != nil {
		return fmt.Errorf("disarm watchdog: %w", err)
	}

	w.disarmed = true

	return w.device.Close()
}

// Reset resets the machine immediately, without sync or shutdown: pending writes must not reach the replica.
func Reset() error {
	err := os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0)
	if err != nil {
		return fmt.Errorf("reset this machine: %w (the watchdog will reset it)", err)
	}

	return nil
}
