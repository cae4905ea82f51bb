package metadata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/services/host/ext4"
	"antler/services/mfs/files"
)

// HostDisk implements Disk with this host's tools and system calls.
type HostDisk struct{}

// hasErrors reports whether the kernel has marked the file system as having errors.
func hasErrors(device string) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, fmt.Errorf("read the superblock: %w", err)
	}
	defer file.Close()

	super, err := readSuperblock(file)
	if err != nil {
		return false, fmt.Errorf("read the superblock of %s: %w", device, err)
	}

	return super.faulty, nil
}

// A failing device must stop the master, not turn read-only under it unnoticed: see Healthy and FailureController.
// Access times are not needed.
const (
	mountFlags   = unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID | unix.MS_NOEXEC
	mountOptions = "errors=remount-ro"
)

// Mount implements Disk. The kernel replays the journal. If the file system is marked as having errors, e2fsck runs
// first.
func (d HostDisk) Mount(ctx context.Context, device string) error {
	err := os.MkdirAll(constants.MetadataPath, 0o755)
	if err != nil {
		return fmt.Errorf("create the mount point: %w", err)
	}

	err = fsck(ctx, device)
	if err != nil {
		return err
	}

	err = unix.Mount(device, constants.MetadataPath, "ext4", mountFlags, mountOptions)
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", device, constants.MetadataPath, err)
	}

	return nil
}

// fsck runs e2fsck -p if the kernel has marked the file system as having errors. Otherwise e2fsck is not worth its
// startup time: a journal that needs replay is not an error, and mounting replays it. Exit code 1 means that errors
// were corrected: see e2fsck(8).
func fsck(ctx context.Context, device string) error {
	faulty, err := hasErrors(device)
	if err != nil || !faulty {
		return err
	}

	output, err := exec.CommandContext(ctx, "e2fsck", "-p", device).CombinedOutput()

	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil
	}

	return fmt.Errorf("check %s: %w: %s: repair it manually with `e2fsck %s`", device, err, bytes.TrimSpace(output), device)
}

// Mounted implements Disk. It does not read from the disk, so suspended I/O does not block it.
func (HostDisk) Mounted() (bool, error) {
	var parent, mount unix.Stat_t

	err := unix.Stat(constants.MetadataPath, &mount)
	if errors.Is(err, unix.ENOENT) {
		return false, nil
	}

	if err == nil {
		err = unix.Stat(constants.MetadataParent, &parent)
	}

	if err != nil {
		return false, fmt.Errorf("check whether the replica is mounted: %w", err)
	}

	return mount.Dev != parent.Dev, nil
}

// Prepare implements Disk.
func (HostDisk) Prepare(empty bool) error {
	err := os.Mkdir(DataPath, 0o750)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("create the data directory: %w", err)
	}

	err = os.Chown(DataPath, constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("chown the data directory to mfs: %w", err)
	}

	err = files.FlushChangelog(DataPath)
	if err != nil {
		return err
	}

	// Recover the changes that a power cut left only in the changelog journal.
	err = files.ReplayJournal(DataPath)
	if err != nil {
		return err
	}

	// mfsmaster would append to a torn line: see files.CutTornChange.
	_, err = files.CutTornChange(DataPath)
	if err != nil {
		return err
	}

	err = ensureJournal()
	if err != nil || !empty {
		return err
	}

	return writeEmptyMetadata()
}

// Repair implements Disk.
func (HostDisk) Repair() error {
	err := files.RetireJournal(DataPath)
	if err != nil {
		return err
	}

	return ensureJournal()
}

// writeEmptyMetadata writes the empty metadata, unless a metadata file exists.
func writeEmptyMetadata() error {
	existing, err := filepath.Glob(inData("metadata*"))
	if err != nil || len(existing) > 0 {
		return err
	}

	temporary := inData("first.tmp")

	err = files.WriteSynced(temporary, []byte(files.Empty))
	if err != nil {
		return fmt.Errorf("write the empty metadata: %w", err)
	}

	err = os.Chown(temporary, constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("chown the empty metadata to mfs: %w", err)
	}

	err = os.Rename(temporary, inData("metadata.mfs"))
	if err != nil {
		return fmt.Errorf("install the empty metadata: %w", err)
	}

	unix.Sync()

	return nil
}

// Stored implements Disk.
func (HostDisk) Stored(fullScan bool) (files.Stored, error) {
	return files.ReadStored(DataPath, fullScan)
}

// LastTime implements Disk.
func (HostDisk) LastTime() (time.Time, error) { return files.LastTime(DataPath) }

// Healthy implements Disk. It reads no file, so suspended I/O does not block it.
func (HostDisk) Healthy() (free uint64, err error) {
	var stat unix.Statfs_t

	err = unix.Statfs(constants.MetadataPath, &stat)
	if err != nil {
		return 0, fmt.Errorf("stat the replica's file system: %w", err)
	}

	failed, err := ext4.Errors(constants.MetadataPath)
	if err != nil {
		return 0, err
	}

	if failed > 0 || stat.Flags&unix.ST_RDONLY != 0 {
		return 0, errors.New("the replica's file system is read-only after an error, so mfsmaster cannot write its changelog")
	}

	return stat.Bavail * uint64(stat.Bsize), nil
}

// NextDump implements Disk.
func (HostDisk) NextDump() uint64 { return files.NextDump(DataPath) }

// Prune implements Disk.
func (HostDisk) Prune(running bool) (string, error) { return files.Prune(DataPath, running) }

// unmountRetry is the delay between unmount attempts. A killed process keeps its files open for a moment.
const unmountRetry = 20 * time.Millisecond

// Unmount implements Disk.
func (HostDisk) Unmount(ctx context.Context) error {
	ticker := time.NewTicker(unmountRetry)
	defer ticker.Stop()

	for {
		err := unix.Unmount(constants.MetadataPath, 0)
		if err == nil || errors.Is(err, unix.EINVAL) {
			return nil
		}

		if !errors.Is(err, unix.EBUSY) {
			return fmt.Errorf("unmount %s: %w", constants.MetadataPath, err)
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("unmount %s: still in use: %w", constants.MetadataPath, ctx.Err())
		case <-ticker.C:
		}
	}
}

func runCommand(ctx context.Context, name string, args ...string) error {
	output, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(output))
	}

	return nil
}
