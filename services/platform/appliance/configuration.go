package appliance

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/platform/appliance/bootconfig"
)

// Configuration is this node's, where antlerd is to change it. On the appliance the boot
// partition has a copy, which counts at the next start of the machine.
type Configuration struct{ Path string }

// Check implements server.Configuration.
func (o Configuration) Check(raw []byte) (*config.Config, error) {
	return bootconfig.Check(raw, o.Path, time.Now())
}

// Replace implements server.Configuration.
func (o Configuration) Replace(raw []byte) error {
	return bootconfig.Mount(filepath.Join(constants.RunDir, "boot-partition"), bootMount, func(boot bootconfig.Partition) error {
		return bootconfig.Put(boot, raw, o.Path, time.Now(), k3sNote)
	})
}

// Restart implements server.Configuration. systemd starts antlerd again.
func (Configuration) Restart() error {
	err := syscall.Kill(os.Getpid(), syscall.SIGTERM)
	if err != nil {
		return fmt.Errorf("restart antlerd: %w", err)
	}

	return nil
}
