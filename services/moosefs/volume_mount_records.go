package moosefs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"antler/api/resources"
)

// writeRecord atomically records that a mount is requested.
func (m *VolumeMounts) writeRecord(id string, want resources.VolumeMountSpecSpec) error {
	content, err := json.Marshal(want)
	if err != nil {
		return err
	}

	err = os.MkdirAll(m.Records, 0o700)
	if err != nil {
		return err
	}

	path := filepath.Join(m.Records, id)

	// A volume ID never starts with a dot, so Restore can skip temporary files.
	temporary := filepath.Join(m.Records, "."+id)

	err = os.WriteFile(temporary, content, 0o600)
	if err != nil {
		return err
	}

	return os.Rename(temporary, path)
}

func (m *VolumeMounts) removeRecord(id string) error {
	err := os.Remove(filepath.Join(m.Records, id))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the mount record of volume %s: %w", id, err)
	}

	return nil
}

// Restore recreates the specs of the mounts that an earlier antlerd recorded. Call it before the controllers start,
// because they stop every container without a spec. An unreadable record causes an error, but the other records are
// still restored.
func (m *VolumeMounts) Restore(ctx context.Context) error {
	entries, err := os.ReadDir(m.Records)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return fmt.Errorf("list volume mount records: %w", err)
	}

	var all error

	for _, entry := range entries {
		if entry.Name()[0] == '.' {
			continue // temporary file of an interrupted write
		}

		err := m.restore(ctx, entry.Name())
		if err != nil {
			all = errors.Join(all, fmt.Errorf("restore the mount of volume %s from %s: %w", entry.Name(), m.Records, err))
		}
	}

	return all
}

func (m *VolumeMounts) restore(ctx context.Context, id string) error {
	content, err := os.ReadFile(filepath.Join(m.Records, id))
	if err != nil {
		return err
	}

	res := resources.NewVolumeMountSpec(id)

	err = json.Unmarshal(content, res.TypedSpec())
	if err == nil {
		err = checkNames(res.TypedSpec().Volume, id)
	}

	if err != nil {
		return err
	}

	return m.State.Create(ctx, res)
}
