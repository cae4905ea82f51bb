package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/image/slots"
	"antler/services/host/atomicfile"
)

// Record describes the node's last upgrade. It persists across the reboot.
type Record struct {
	// Slot is the slot that was written.
	Slot string `json:"slot"`
	// Outcome is the result of the trial boot, or "" if none has been recorded.
	Outcome string `json:"outcome,omitempty"`
}

// ReadRecord reads the record at path. It returns nil if the node has never been upgraded.
func ReadRecord(path string) (*Record, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	if err != nil {
		return nil, err
	}

	record := &Record{}

	return record, json.Unmarshal(data, record)
}

// Write atomically replaces the record at path.
func (r Record) Write(path string) error {
	data, err := json.Marshal(r)
	if err != nil {
		return err
	}

	f, err := os.CreateTemp(filepath.Dir(path), ".upgrade-*")
	if err != nil {
		return err
	}

	_, err = f.Write(data)

	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), path)
	}

	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}

	return atomicfile.SyncDir(filepath.Dir(path))
}

// describe returns the outcome of the upgrade, given the current boot and the boot loader's state.
func (r *Record) describe(boot slots.BootInfo, state slots.State) string {
	switch {
	case r == nil:
		return ""
	case r.Outcome != "":
		return r.Outcome
	case boot.Trial:
		return ""
	case state.Try == r.Slot:
		return fmt.Sprintf("slot %s is written; the next boot is its trial boot", r.Slot)
	case state.Slot == r.Slot:
		return fmt.Sprintf("slot %s was committed", r.Slot)
	default:
		return fmt.Sprintf("the trial boot of slot %s failed without recording a reason (kernel panic or power loss); check the node's console", r.Slot)
	}
}
