package authority

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// GuardMemory keeps the end of this node's guard for the next run of antlerd. It
// must not outlive a reboot.
type GuardMemory interface {
	LeaseMemory
	// Forget that there was a guard.
	Forget() error
}

// GuardFile is a GuardMemory. It lies on a file system that is in memory.
type GuardFile struct{ LeaseFile }

// Forget implements GuardMemory.
func (f GuardFile) Forget() error {
	err := os.Remove(string(f.LeaseFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("forget this node's guard: %w", err)
	}

	return nil
}
