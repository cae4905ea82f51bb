package appliance

import (
	"fmt"
	"syscall"
)

// powerOffSignal is SIGRTMIN+4, on which systemd starts poweroff.target; see systemd(1).
const powerOffSignal = syscall.Signal(34 + 4)

// Power stops the machine through systemd.
type Power struct {
	// Announce tells the quorum that the node is shutting down.
	Announce func()
}

// Leave implements server.Power.
func (p Power) Leave() { p.Announce() }

// Reboot implements server.Power.
func (Power) Reboot() error { return NewUpgrader().Restart() }

// Off implements server.Power.
func (Power) Off() error {
	err := syscall.Kill(1, powerOffSignal)
	if err != nil {
		return fmt.Errorf("power off this machine: %w", err)
	}

	return nil
}
