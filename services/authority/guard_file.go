package authority

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// GuardStore keeps the expiry of this node's guard for the next run of antlerd. It must not survive a reboot.
type GuardStore interface {
	LeaseStore
	// Clear removes the guard.
	Clear() error
}

// GuardFile implements GuardStore. It must be on an in-memory file system.
type GuardFile struct{ LeaseFile }

// Clear implements GuardStore.
func (f GuardFile) Clear() error {
	err := os.Remove(string(f.LeaseFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the guard file: %w", err)
	}

	return nil
}
