package blockdev

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"antler/services/host/command"
	"antler/services/host/wait"
)

// SysClassBlock is the sysfs directory with an entry for each disk and partition.
const SysClassBlock = "/sys/class/block"

// ErrNotBlockDevice means that a path names no disk or partition.
var ErrNotBlockDevice = errors.New("not a disk or partition")

// Disks lists and wipes the disks and partitions of this machine.
type Disks struct {
	// Class is SysClassBlock, except in tests.
	Class string
	// System lists directories whose file systems are on the system disk.
	System []string
	// Taken is as in Host.
	Taken func(path string) string
	// Talos protects the partitions that have one of Talos's names, and their disks. Taken may be incomplete.
	Talos  bool
	Runner command.Runner
}

// Disk describes a disk or a partition.
type Disk struct {
	// Path is the kernel's name of the device, in /dev. Links are its stable names.
	Path  string
	Links []string
	Size  int64
	// Partitions are the paths of the disk's partitions.
	Partitions []string
	// Unavailable explains why the device must not be touched, as a predicate: "is on the system disk". The remaining
	// fields are set only if it is empty.
	Unavailable string
	// Signatures includes those of the partitions.
	Signatures []Signature
	// Unrecognized lists the partitions that have no signature but are not blank.
	Unrecognized []string
	Blank        bool
	// Digest covers the path, the size, the signatures, and the first and last mebibyte of the device and each partition.
	Digest string
}

// Signature is what libblkid recognizes on a device.
type Signature struct {
	Device string `json:"-"`
	Type   string `json:"type"`
	Label  string `json:"label"`
	UUID   string `json:"uuid"`
	// Offset is hexadecimal, with the prefix 0x.
	Offset string `json:"offset"`
}

// Is reports whether path, which may be a symbolic link, names the device.
func (d Disk) Is(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)

	return err == nil && resolved == d.Path
}

// Contains reports whether path, which may be a symbolic link, names the device or one of its partitions.
func (d Disk) Contains(path string) bool {
	resolved, err := filepath.EvalSymlinks(path)

	return err == nil && (resolved == d.Path || slices.Contains(d.Partitions, resolved))
}

// List describes all disks and partitions, sorted by path. It omits empty drives and devices in memory.
func (d Disks) List(ctx context.Context) ([]Disk, error) {
	entries, err := os.ReadDir(d.Class)
	if err != nil {
		return nil, fmt.Errorf("list block devices: %w", err)
	}

	var disks []Disk

	users := openDevices()

	for _, entry := range entries {
		name := entry.Name()
		if strings.HasPrefix(name, "ram") || strings.HasPrefix(name, "zram") || d.size(name) == 0 {
			continue
		}

		disk, file, err := d.claim(name, os.O_RDONLY, users)
		if file != nil {
			// Release the device at once, because the claim keeps antlerd from attaching or mounting it.
			_ = file.Close()
			err = d.readContent(ctx, &disk)
		}

		if err != nil {
			disk.Unavailable = "cannot be read: " + err.Error()
		}

		disks = append(disks, disk)
	}

	return disks, ctx.Err()
}

// Describe describes the device at path.
func (d Disks) Describe(ctx context.Context, path string) (Disk, error) {
	disk, file, err := d.claimPath(ctx, path, os.O_RDONLY)
	if file == nil {
		return disk, err
	}

	_ = file.Close()
	err = d.readContent(ctx, &disk)

	return disk, err
}

// A device that is in use is tried claimAttempts times, because udev and antlerd's own inspection open it briefly.
const (
	claimAttempts = 5
	claimInterval = 100 * time.Millisecond
)

// claimPath is like claim, for a path that the operator has named.
func (d Disks) claimPath(ctx context.Context, path string, mode int) (Disk, *os.File, error) {
	name, err := d.kernelName(path)
	if err != nil {
		return Disk{}, nil, err
	}

	for attempt := 1; ; attempt++ {
		disk, file, err := d.claim(name, mode, openDevices())
		if file != nil || err != nil || attempt == claimAttempts {
			return disk, file, err
		}

		err = wait.Sleep(ctx, claimInterval)
		if err != nil {
			return disk, nil, err
		}
	}
}

// claim opens a device exclusively. The file is nil after an error, and if the device is unavailable.
func (d Disks) claim(name string, mode int, users map[string]string) (Disk, *os.File, error) {
	disk := Disk{Path: "/dev/" + name, Size: d.size(name), Partitions: d.partitions(name)}
	disk.Links = stableLinks(disk)

	disk.Unavailable = d.owner(name, append([]string{disk.Path}, disk.Partitions...), users)
	if disk.Unavailable != "" {
		return disk, nil, nil
	}

	// O_EXCL on a disk also fails if one of its partitions is claimed, and the other way round.
	file, err := os.OpenFile(disk.Path, mode|unix.O_EXCL, 0)
	if errors.Is(err, unix.EBUSY) {
		disk.Unavailable = "is in use (mounted, attached to DRBD, or held by another device)"

		return disk, nil, nil
	}

	return disk, file, err
}

// readContent fills in the fields that describe the device's content.
func (d Disks) readContent(ctx context.Context, disk *Disk) error {
	digest, allBlank := sha256.New(), true

	for _, device := range append([]string{disk.Path}, disk.Partitions...) {
		found, err := d.signatures(ctx, device)
		if err != nil {
			return err
		}

		size := d.size(filepath.Base(device))
		_, _ = fmt.Fprintf(digest, "%s %d %q", device, size, found)

		blank, err := readEnds(digest, device, size)
		if err != nil {
			return err
		}

		if device != disk.Path && !blank && len(found) == 0 {
			disk.Unrecognized = append(disk.Unrecognized, device)
		}

		disk.Signatures = append(disk.Signatures, found...)
		allBlank = allBlank && blank
	}

	disk.Blank, disk.Digest = allBlank && len(disk.Signatures) == 0, hex.EncodeToString(digest.Sum(nil))

	return nil
}

// readEnds copies the device's first and last mebibyte to digest, and reports whether they are all zero.
func readEnds(digest io.Writer, device string, size int64) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, err
	}
	defer file.Close()

	for _, offset := range []int64{0, max(0, size-mebibyte)} {
		_, err = io.Copy(digest, io.NewSectionReader(file, offset, mebibyte))
		if err != nil {
			return false, err
		}
	}

	return blankEnds(file, size)
}

// signatures lists a device's own signatures with wipefs, in read-only mode.
func (d Disks) signatures(ctx context.Context, device string) ([]Signature, error) {
	output, err := d.Runner.Run(ctx, "wipefs", "--json", "--no-act", device)
	// Some versions print nothing if there is no signature.
	if err != nil || strings.TrimSpace(output) == "" {
		return nil, err
	}

	var found struct {
		Signatures []Signature `json:"signatures"`
	}

	err = json.Unmarshal([]byte(output), &found)
	if err != nil {
		return nil, fmt.Errorf("parse wipefs output for %s: %w", device, err)
	}

	for i := range found.Signatures {
		found.Signatures[i].Device = device
	}

	return found.Signatures, nil
}

// stableLinks returns the names that survive a reboot, which a configuration should use.
func stableLinks(disk Disk) []string {
	byID, _ := filepath.Glob("/dev/disk/by-id/*")
	byLabel, _ := filepath.Glob("/dev/disk/by-partlabel/*")

	return slices.DeleteFunc(append(byID, byLabel...), func(link string) bool { return !disk.Is(link) })
}
