package config

import (
	"errors"
	"fmt"
	"time"
)

// There are two levels of checks. Load and Validate accept everything that release 3c1fa3d accepted, because an
// upgraded node must start with the configuration that it has. The functions in this file add the checks for a
// configuration that is being generated or newly applied.

// MaxTrashTime is the longest trash time that MooseFS can store.
const MaxTrashTime = 65535 * time.Hour

// ValidateNew is Validate with the additional checks for a configuration that no node runs yet.
func (c *Config) ValidateNew(now time.Time) error {
	// Only the appliance image applies these settings.
	onImage := c.Node.Network.Configured() || c.Node.K3s.Enabled() || c.Node.Debug.ConsoleShell || len(c.Node.USB.StorageQuirks) > 0

	return c.validateNew(now, onImage)
}

// ValidateForImage checks a file that is about to be applied to a node of the appliance image. c is the result of
// Load(raw), with its secrets filled in. current is the configuration that the node has, or nil; if c equals it, only
// Validate applies. The problems carry the lines of raw.
func (c *Config) ValidateForImage(raw []byte, current *Config, now time.Time) error {
	if current != nil && current.Equal(c) {
		return c.Validate(now)
	}

	source, err := Read(raw, &Config{})
	if err != nil {
		return err
	}

	err = c.validateNew(now, true)

	var problems Problems
	if errors.As(err, &problems) {
		return source.Locate(problems.Causes())
	}

	return err
}

// LoadForImage reads and validates the file for a new node of the appliance image, and also returns its content.
func LoadForImage(path string, now time.Time) (*Config, []byte, error) {
	raw, err := ReadFile(path)
	if err != nil {
		return nil, nil, fmt.Errorf("read configuration: %w: use the file that `antlerctl gen config` generated for this node", err)
	}

	cfg, err := Load(raw)
	if err == nil {
		err = cfg.ValidateForImage(raw, nil, now)
	}

	if err != nil {
		return nil, nil, fmt.Errorf("configuration %s: %w", path, err)
	}

	return cfg, raw, nil
}

func (c *Config) validateNew(now time.Time, onImage bool) error {
	// The additional checks rely on valid settings.
	err := c.Validate(now)
	if err != nil {
		return err
	}

	var problems Problems

	if limit := int(MaxTrashTime / time.Second); c.Cluster.Storage.TrashTime > limit {
		problems.add("cluster.storage.trashTime", fmt.Sprintf("%d seconds is more than MooseFS can store", c.Cluster.Storage.TrashTime),
			fmt.Sprintf("use at most %dh", MaxTrashTime/time.Hour))
	}

	if len(c.Cluster.Networks) > MaxListLength {
		problems.add("cluster.networks", fmt.Sprintf("has %d entries", len(c.Cluster.Networks)), fmt.Sprintf("list at most %d networks", MaxListLength))
	}

	c.checkPaths(&problems, onImage)
	c.checkNetwork(&problems)

	return problems.err()
}
