package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"antler/image/layout"
)

// errNoDisk reports that the system disk did not appear in time.
var errNoDisk = errors.New("no disk")

// waitForParts polls until one disk has all of Antler's partitions.
func waitForParts(block string, timeout time.Duration) (map[string]string, error) {
	for end := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		parts, err := findParts(block)
		if err != nil || parts != nil {
			return parts, err
		}
		if time.Now().After(end) {
			return nil, fmt.Errorf("%w with partitions %s after %v: flash the image again", errNoDisk, strings.Join(layout.Labels(), ", "), timeout)
		}
	}
}

// findParts maps labels to device names for the disk that has all of Antler's partitions. It returns nil if there is
// no such disk. Two such disks are an error, because booting from the wrong one would restore stale state or another
// node's state.
func findParts(block string) (map[string]string, error) {
	uevents, err := filepath.Glob(filepath.Join(block, "*", "uevent"))
	if err != nil {
		return nil, err
	}
	disks := map[string]map[string]string{}
	for _, path := range uevents {
		dir := filepath.Dir(path)
		label, err := partName(path)
		if err != nil || !slices.Contains(layout.Labels(), label) {
			continue
		}
		disk, err := diskOf(dir)
		if err != nil {
			return nil, err
		}
		if disks[disk] == nil {
			disks[disk] = map[string]string{}
		}
		disks[disk][label] = filepath.Base(dir)
	}
	var complete []string
	for disk, parts := range disks {
		if len(parts) == len(layout.Labels()) {
			complete = append(complete, disk)
		}
	}
	slices.Sort(complete)
	switch len(complete) {
	case 0:
		return nil, nil
	case 1:
		return disks[complete[0]], nil
	}
	return nil, fmt.Errorf("disks %s all hold an Antler system: remove all but the boot disk", strings.Join(complete, ", "))
}

// partName returns the GPT label, which the kernel exposes as PARTNAME=.
func partName(uevent string) (string, error) {
	data, err := os.ReadFile(uevent)
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(data)) {
		if name, ok := strings.CutPrefix(line, "PARTNAME="); ok {
			return strings.TrimSpace(name), nil
		}
	}
	return "", nil
}

// diskOf returns the name of a partition's disk, which is its parent directory in sysfs.
func diskOf(partition string) (string, error) {
	target, err := filepath.EvalSymlinks(partition)
	if err != nil {
		return "", err
	}
	return filepath.Base(filepath.Dir(target)), nil
}
