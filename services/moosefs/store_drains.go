package moosefs

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"sync"

	"antler/api/resources"
	"antler/services/host/atomicfile"
)

// Drains records which of this node's chunk stores are being drained. The record is a file on the node, so a drain does
// not depend on the active master or on the caller.
type Drains struct {
	path    string
	changed chan struct{}
	mu      sync.Mutex
}

const drainsVersion = 1

type drainsFile struct {
	Version int              `json:"version"`
	Stores  resources.Drains `json:"stores"`
}

// NewDrains returns the record in the file at path, which need not exist.
func NewDrains(path string) *Drains { return &Drains{path: path, changed: make(chan struct{}, 1)} }

// Get returns the drains.
func (d *Drains) Get() (resources.Drains, error) {
	raw, err := os.ReadFile(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	var file drainsFile

	if err == nil {
		err = json.Unmarshal(raw, &file)
	}

	if err == nil && file.Version != drainsVersion {
		err = fmt.Errorf("unknown version %d", file.Version)
	}

	if err != nil {
		return nil, fmt.Errorf("read the drains in %s: %w", d.path, err)
	}

	return file.Stores, nil
}

// Update lets change edit the drains, and stores them durably unless it fails. It replaces an unreadable record: a store
// whose drain is forgotten only returns to service.
func (d *Drains) Update(change func(resources.Drains) error) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	before, unreadable := d.Get()
	drains := resources.Drains{}
	maps.Copy(drains, before)

	err := change(drains)
	if err != nil || unreadable == nil && maps.Equal(before, drains) {
		return err
	}

	raw, err := json.Marshal(drainsFile{Version: drainsVersion, Stores: drains})
	if err == nil {
		err = atomicfile.Write(d.path, append(raw, '\n'), 0o600)
	}

	if err != nil {
		return fmt.Errorf("record the drains: %w", err)
	}

	wake(d.changed)

	return nil
}

// wake signals a buffered channel without blocking.
func wake(changed chan<- struct{}) {
	select {
	case changed <- struct{}{}:
	default:
	}
}
