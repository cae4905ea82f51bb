// Package shutdown distinguishes a shutdown of the host from a restart of antlerd.
package shutdown

import (
	"fmt"
	"os"
	"path/filepath"
)

// flagFile is created by antler-going-down.service or, on Talos, by the extension service. A reboot removes it.
const flagFile = "going-down"

// InProgress reports whether the host, and not only antlerd, is in an orderly shutdown or reboot. run is antlerd's
// runtime directory.
func InProgress(run string) bool {
	_, err := os.Stat(filepath.Join(run, flagFile))

	return err == nil
}

// Announce creates the flag file that makes InProgress return true.
func Announce(run string) error {
	err := os.WriteFile(filepath.Join(run, flagFile), nil, 0o600)
	if err != nil {
		return fmt.Errorf("notify antlerd of the host shutdown: %w", err)
	}

	return nil
}
