package containers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// clearBundle removes the bundle directory that containerd leaves behind when it fails to create a container.
// Otherwise every retry fails with "mkdir ...: file exists" until containerd is restarted. The caller must have
// verified that containerd has no task there. The removal is not recursive, so it cannot damage anything that is
// mounted in the bundle.
func clearBundle(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return fmt.Errorf("read stale containerd bundle: %w", err)
	}

	for _, entry := range entries {
		err = errors.Join(err, os.Remove(filepath.Join(dir, entry.Name())))
	}

	err = errors.Join(err, os.Remove(dir))
	if err != nil {
		return fmt.Errorf("remove stale containerd bundle: %w", err)
	}

	return nil
}
