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

// HostDisk is Disk with the tools and system calls of this host.
type HostDisk struct{}

// marked reports whether the kernel has seen a fault of the file system.
func marked(device string) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, fmt.Errorf("look at the file system: %w", err)
	}
	defer file.Close()

	super, err := readSuperblock(file)
	if err != nil {
		return false, fmt.Errorf("look at the file system on %s: %w", device, err)
	}

	return super.faulty, nil
}

// mountOptions: a failing device must stop the master, not turn read-only
// beneath it; nobody needs access times.
const (
	mountFlags   = unix.MS_NOATIME | unix.MS_NODEV | unix.MS_NOSUID | unix.MS_NOEXEC
	mountOptions = "errors=remount-ro"
)

// Mount implements Disk. The kernel replays the journal; a file system that it
// marked faulty goes through e2fsck first.
func (d HostDisk) Mount(ctx context.Context, device string) error {
	err := os.MkdirAll(constants.MetadataPath, 0o755)
	if err != nil {
		return fmt.Errorf("make the mount point: %w", err)
	}

	err = check(ctx, device)
	if err != nil {
		return err
	}

	err = unix.Mount(device, constants.MetadataPath, "ext4", mountFlags, mountOptions)
	if err != nil {
		return fmt.Errorf("mount %s at %s: %w", device, constants.MetadataPath, err)
	}

	return nil
}

// check runs e2fsck -p where the kernel has marked the file system as faulty. A
// journal that has to be replayed is no fault, and mounting replays it: without a
// reason the program is not worth the time it takes to start. Exit codes from
// e2fsck(8): 1 errors corrected.
func check(ctx context.Context, device string) error {
	faulty, err := marked(device)
	if err != nil || !faulty {
		return err
	}

	output, err := exec.CommandContext(ctx, "e2fsck", "-p", device).CombinedOutput()

	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil
	}

	return fmt.Errorf("check %s: %w: %s: it needs a person: `e2fsck %s`", device, err, bytes.TrimSpace(output), device)
}

// Mounted implements Disk. It reads nothing from the disk, so frozen I/O doesn't
// hold it up.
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
		return false, fmt.Errorf("look for the mount: %w", err)
	}

	return mount.Dev != parent.Dev, nil
}

// Prepare implements Disk.
func (HostDisk) Prepare(empty bool) error {
	err := os.Mkdir(DataPath, 0o750)
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("make the data directory: %w", err)
	}

	err = os.Chown(DataPath, constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("give the data directory to mfs: %w", err)
	}

	// The lock is the process's, and that is gone: after a power cut or a kill
	// only its file is left.
	err = os.Remove(inData(".mfsmaster.lock"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the stale lock: %w", err)
	}

	err = files.FlushChangelog(DataPath)
	if err != nil {
		return err
	}

	// What a power cut has left in the changelog's journal only.
	err = files.ReplayJournal(DataPath)
	if err != nil {
		return err
	}

	// mfsmaster would append to a torn line: see files.CutTornChange.
	_, err = files.CutTornChange(DataPath)
	if err != nil {
		return err
	}

	err = makeJournal()
	if err != nil || !empty {
		return err
	}

	return firstMetadata()
}

// Mend implements Disk.
func (HostDisk) Mend() (string, error) {
	err := files.RetireJournal(DataPath)
	if err != nil {
		return "", err
	}

	n, err := files.IdleUnknownSessions(DataPath)
	if err == nil {
		err = makeJournal()
	}

	if err != nil || n == 0 {
		return "", err
	}

	return fmt.Sprintf("mfsmaster could not start from the metadata that it had saved: %d changes of sessions that are not in it were made into changes of nothing", n), nil
}

// firstMetadata writes the empty metadata, unless any is there.
func firstMetadata() error {
	there, err := filepath.Glob(inData("metadata*"))
	if err != nil || len(there) > 0 {
		return err
	}

	temporary := inData("first.tmp")

	err = files.WriteSynced(temporary, []byte(files.Empty))
	if err != nil {
		return fmt.Errorf("write the empty metadata: %w", err)
	}

	err = os.Chown(temporary, constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("give the empty metadata to mfs: %w", err)
	}

	err = os.Rename(temporary, inData("metadata.mfs"))
	if err != nil {
		return fmt.Errorf("put the empty metadata in place: %w", err)
	}

	unix.Sync()

	return nil
}

// Stored implements Disk.
func (HostDisk) Stored(every bool) (files.Stored, error) { return files.ReadStored(DataPath, every) }

// LastTime implements Disk.
func (HostDisk) LastTime() (time.Time, error) { return files.LastTime(DataPath) }

// Healthy implements Disk. It reads no file, so frozen I/O doesn't hold it up.
func (HostDisk) Healthy() (free uint64, err error) {
	var stat unix.Statfs_t

	err = unix.Statfs(constants.MetadataPath, &stat)
	if err != nil {
		return 0, fmt.Errorf("look at the replica's file system: %w", err)
	}

	failed, err := ext4.Errors(constants.MetadataPath)
	if err != nil {
		return 0, err
	}

	if failed > 0 || stat.Flags&unix.ST_RDONLY != 0 {
		return 0, errors.New("the replica's file system takes no more writes after an error: mfsmaster could not write its changelog")
	}

	return stat.Bavail * uint64(stat.Bsize), nil
}

// NextDump implements Disk.
func (HostDisk) NextDump() uint64 { return files.NextDump(DataPath) }

// MakeRoom implements Disk.
func (HostDisk) MakeRoom(running bool) (string, error) { return files.Prune(DataPath, running) }

// unmountRetry is how often unmounting is tried: for a moment after the kill
// the process still holds its files.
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
			return fmt.Errorf("unmount %s: it is in use: %w", constants.MetadataPath, ctx.Err())
		case <-ticker.C:
		}
	}
}

func command(ctx context.Context, name string, args ...string) error {
	output, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, bytes.TrimSpace(output))
	}

	return nil
}
