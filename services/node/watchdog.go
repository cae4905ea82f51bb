package node

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Watchdog is the machine's hardware (or software) watchdog: unless it is fed
// in time it resets the machine, whatever antlerd or the kernel are stuck in.
type Watchdog struct {
	path    string
	timeout time.Duration

	mu       sync.Mutex
	device   *os.File // nil until it was opened
	wrong    error    // with its timeout
	disarmed bool
}

// NewWatchdog returns the watchdog at path, which may not be there yet.
func NewWatchdog(path string, timeout time.Duration) *Watchdog {
	return &Watchdog{path: path, timeout: timeout}
}

// WatchdogState is where the kernel tells whether the first watchdog, which /dev/watchdog is, was armed
// (Documentation/ABI/testing/sysfs-class-watchdog).
const WatchdogState = "/sys/class/watchdog/watchdog0/state"

// WatchdogIdle reports whether that file says that it is not. False where nothing is known.
func WatchdogIdle(state string) bool {
	said, err := os.ReadFile(state)

	return err == nil && string(said) == "inactive\n"
}

// Arm opens the watchdog, which arms it, unless that was done before. The kernel rounds
// the timeout to what the device can do: at most 15 s on a Raspberry Pi. Where it is not
// what was asked for the watchdog is armed, and the error says so each time.
func (w *Watchdog) Arm() error {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.device != nil {
		return w.wrong
	}

	device, err := os.OpenFile(w.path, os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("open watchdog: %w", err)
	}

	asked := int(w.timeout.Round(time.Second).Seconds())
	// Where it can't be set the device keeps the one it has; it is armed all the same.
	setErr := unix.IoctlSetPointerInt(int(device.Fd()), unix.WDIOC_SETTIMEOUT, asked)
	has, getErr := unix.IoctlGetInt(int(device.Fd()), unix.WDIOC_GETTIMEOUT)

	w.device, w.wrong = device, checkTimeout(asked, has, setErr, getErr)

	return w.wrong
}

// checkTimeout judges what came of setting the timeout, in seconds: one that is
// shorter than asked for is as good.
func checkTimeout(asked, has int, setErr, getErr error) error {
	const advice = "use a driver of the watchdog that takes this timeout"

	switch {
	case getErr != nil:
		return fmt.Errorf("set watchdog to %d s: how long it has can't be read: %w: %s", asked, errors.Join(setErr, getErr), advice)
	case setErr != nil:
		return fmt.Errorf("set watchdog to %d s: it keeps its %d s: %w: %s", asked, has, setErr, advice)
	case has > asked:
		return fmt.Errorf("set watchdog to %d s: it has %d s: %s", asked, has, advice)
	}

	return nil
}

// Feed puts the reset off by the timeout, where the watchdog was armed.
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

// Disarm ends the watch in order; a watchdog that is only closed, as by a
// crash, goes on and resets the machine. One that is disarmed stays so.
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

// Reset resets the machine at once, without sync or shutdown: what is not on
// the replica yet must not get there any more.
func Reset() error {
	err := os.WriteFile("/proc/sysrq-trigger", []byte("b"), 0)
	if err != nil {
		return fmt.Errorf("reset this machine: %w (the watchdog will)", err)
	}

	return nil
}
