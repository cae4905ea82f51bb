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
func Check(raw []byte, storedPath string, now time.Time) (*config.Config, error) {
	return loadWithSecrets(raw, loadStored(storedPath), now)
}

// Replace writes raw to the boot partition as antler.yaml, as an operator would on another computer, and imports it.
// An invalid file changes nothing. The caller decides whether the CA or the floating address may change.
func Replace(boot Partition, raw []byte, storedPath string, now time.Time, note Note) error {
	next, err := Check(raw, storedPath, now)
	if err == nil {
		err = checkSuccessor(loadStored(storedPath), next, true)
	}

	if err != nil {
		return err
	}

	err = boot.MakeWritable()
	if err == nil {
		err = replaceFile(filepath.Join(boot.Dir(), File), raw)
	}

	if err != nil {
		return fmt.Errorf("write %s: %w", File, err)
	}

	result := importFile(boot, storedPath, now, note, importMode{force: true})

	return errors.Join(result.Rejected, result.Incomplete)
}

// ReplaceStored is Replace for a node without a boot partition.
func ReplaceStored(raw []byte, storedPath string, now time.Time) error {
	last := loadStored(storedPath)

	next, err := loadWithSecrets(raw, last, now)
	if err == nil {
		err = checkSuccessor(last, next, true)
	}

	if err != nil {
		return err
	}

	return store(storedPath, last, next)
}
