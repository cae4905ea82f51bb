package bootconfig

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"antler/api/config"
)

// Check validates raw as the node's antler.yaml and returns the resulting configuration, including the stored secrets.
// It changes nothing.
func Check(raw []byte, kept string, now time.Time) (*config.Config, error) {
	return complete(raw, lastTaken(kept), now)
}

// Replace writes raw to the boot partition as antler.yaml, as an operator would on another computer, and imports it.
// An invalid file changes nothing.
func Put(boot Partition, raw []byte, kept string, now time.Time, note Note) error {
	_, err := Check(raw, kept, now)
	if err != nil {
		return err
	}

	err = boot.MakeWritable()
	if err == nil {
		err = replace(filepath.Join(boot.Dir(), File), raw)
	}

	if err != nil {
		return fmt.Errorf("write %s: %w", File, err)
	}

	result := Take(boot, kept, now, note)

	return errors.Join(result.Refused, result.Incomplete)
}
