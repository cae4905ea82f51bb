package replication

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/api/constants"
	"antler/services/host/atomicfile"
)

// MarkerPath is the file in which this node records that it created a replica.
const MarkerPath = constants.StateDir + "/replica.json"

// marker records the replica that this node created. Without a marker, DRBD metadata on the device is foreign.
type marker struct {
	// ConsentID is the consent under which the replica was created.
	ConsentID string `json:"consentID"`
	// Device is the device's path at that time. It is for information only.
	Device string `json:"device"`
	// Created is true once DRBD's metadata is completely written. Until then the device counts as blank, because its
	// content is this node's unfinished work.
	Created bool `json:"created"`
}

// markerFile stores the marker.
type markerFile struct{ path string }

// read returns an empty marker if there is none.
func (m markerFile) read() (marker, error) {
	text, err := os.ReadFile(m.path)
	if errors.Is(err, fs.ErrNotExist) {
		return marker{}, nil
	}

	if err != nil {
		return marker{}, fmt.Errorf("read replica marker: %w", err)
	}

	var record marker

	err = json.Unmarshal(text, &record)
	if err == nil && record.ConsentID == "" {
		err = errors.New("consentID is missing")
	}

	if err != nil {
		return marker{}, fmt.Errorf("read replica marker: %s is corrupt (%w): the replica is left untouched; if its device is blank or not needed, remove that file", m.path, err)
	}

	return record, nil
}

// write replaces the marker atomically. The file and its directory entry are durable when it returns.
func (m markerFile) write(record marker) error {
	text, err := json.Marshal(record)
	if err != nil {
		return fmt.Errorf("write replica marker: %w", err)
	}

	err = os.MkdirAll(filepath.Dir(m.path), 0o700)
	if err == nil {
		err = atomicfile.Write(m.path, append(text, '\n'), 0o600)
	}

	if err != nil {
		return fmt.Errorf("write replica marker: %w", err)
	}

	return nil
}

// markCreated records that the replica is created. It must succeed before the replica holds data: until then, any
// content without a signature may be overwritten. It is idempotent, and up calls it again in case a power cut
// interrupted create.
func (m markerFile) markCreated() error {
	record, err := m.read()
	if err != nil || record.ConsentID == "" || record.Created {
		return err
	}

	record.Created = true

	return m.write(record)
}
