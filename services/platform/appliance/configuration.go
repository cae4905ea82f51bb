package appliance

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/services/platform/appliance/bootconfig"
)

// Configuration lets antlerd replace this node's configuration. On the appliance, the boot partition holds a copy,
// which takes precedence at the next boot.
type Configuration struct{ Path string }

// Check implements server.Configuration.
func (o Configuration) Check(raw []byte) (*config.Config, error) {
	return bootconfig.Check(raw, o.Path, time.Now())
}

// Replace implements server.Configuration.
func (o Configuration) Replace(raw []byte) error {
	partition := filepath.Join(constants.RunDir, "boot-partition")

	// The image's init creates this link. Without it, as in a container, nothing overwrites the stored file at boot.
	if _, err := os.Lstat(partition); errors.Is(err, fs.ErrNotExist) {
		return bootconfig.ReplaceStored(raw, o.Path, time.Now())
	}

	return bootconfig.Mount(partition, bootMount, func(boot bootconfig.Partition) error {
		return bootconfig.Replace(boot, raw, o.Path, time.Now(), k3sNote)
	})
}

// Restart implements server.Configuration. It terminates antlerd, and systemd restarts it.
func (Configuration) Restart() error {
	err := syscall.Kill(os.Getpid(), syscall.SIGTERM)
	if err != nil {
		return fmt.Errorf("restart antlerd: %w", err)
	}

	return nil
}
