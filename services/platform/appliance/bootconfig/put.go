package bootconfig

import (
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"antler/api/config"
)

// Check returns the whole configuration that the node would have with raw as its
// antler.yaml, or what is wrong with that. Nothing is touched.
func Check(raw []byte, kept string, now time.Time) (*config.Config, error) {
	return complete(raw, lastTaken(kept), now)
}

// Put gives the node another antler.yaml, as a person does who has its card in a laptop, and
// takes it over. One that is wrong changes nothing.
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
