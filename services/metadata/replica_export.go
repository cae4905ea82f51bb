package metadata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"antler/services/mfs/files"
)

// ReplicaExporter exports the metadata of an unmounted replica: the side of a split brain that will be discarded,
// which DRBD does not allow to be mounted, or a replica that the cluster cannot serve from. It reads DRBD's backing
// device and never writes to it.
type ReplicaExporter struct {
	// Device is DRBD's backing device.
	Device string
	// Data is the data directory, relative to the root of the device's file system.
	Data string
	// Scratch is the working directory. It is emptied first.
	Scratch string
	// Backups is the directory that receives the export.
	Backups string
	// Node is this node's name.
	Node string

	mu sync.Mutex
}

const (
	// reservedSpace is kept free on the node's state disk, which also holds the Raft store.
	reservedSpace = 256 << 20
	// exportCopies is how many copies exist at once: first the disk image and the extracted files, then the extracted
	// files and the export.
	exportCopies = 2
)

// Save exports the metadata, and returns the export's location and version. It is idempotent: identical content is
// saved only once.
//
// The most recently acknowledged writes exist only in the file system's journal. Save therefore copies the disk,
// replays the journal in the copy, and reads the metadata from the copy.
func (a *ReplicaExporter) Save(ctx context.Context) (files.Source, error) {
	a.mu.Lock()
	defer a.mu.Unlock()

	source, err := a.save(ctx)

	err = errors.Join(err, os.RemoveAll(a.Scratch))
	if err != nil {
		return source, fmt.Errorf("save the metadata on %s: %w", a.Device, err)
	}

	return source, nil
}

// SaveAside implements replication.Saver.
func (a *ReplicaExporter) SaveAside(ctx context.Context) error {
	_, err := a.Save(ctx)

	return err
}

func (a *ReplicaExporter) save(ctx context.Context) (files.Source, error) {
	err := os.RemoveAll(a.Scratch)
	if err == nil {
		err = os.MkdirAll(a.Scratch, 0o700)
	}

	if err != nil {
		return files.Source{}, err
	}

	image := filepath.Join(a.Scratch, "image")

	err = copyDisk(ctx, a.Device, image)
	if err != nil {
		return files.Source{}, err
	}

	err = replayFileSystem(ctx, image)
	if err != nil {
		return files.Source{}, err
	}

	// debugfs does not fail on missing files, so the extracted data is validated below.
	err = runCommand(ctx, "debugfs", "-R", fmt.Sprintf("rdump %s %s", a.Data, a.Scratch), image)
	if err == nil {
		err = os.Remove(image)
	}

	if err != nil {
		return files.Source{}, err
	}

	data := filepath.Join(a.Scratch, filepath.Base(a.Data))

	err = files.ReplayJournal(data)
	if err != nil {
		return files.Source{}, err
	}

	err = os.MkdirAll(a.Backups, 0o700)
	if err != nil {
		return files.Source{}, err
	}

	return files.Paths{Node: a.Node, Data: data}.PreserveReplica(ctx, a.Backups)
}

// replayFileSystem replays the journal of a file system image. Exit code 1 means that errors were corrected: see
// e2fsck(8).
func replayFileSystem(ctx context.Context, image string) error {
	output, err := exec.CommandContext(ctx, "e2fsck", "-y", "-E", "journal_only", image).CombinedOutput()

	var exit *exec.ExitError
	if err == nil || errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil
	}

	return fmt.Errorf("replay the journal of the copy: %w: %s", err, bytes.TrimSpace(output))
}

// copyBlock is a multiple of every disk's block size.
const copyBlock = 1 << 20

// copyDisk makes a sparse copy. It bypasses the page cache, which does not reflect DRBD's writes.
func copyDisk(ctx context.Context, device, image string) error {
	from, err := openDirect(device)
	if err != nil {
		return err
	}
	defer from.Close()

	to, err := os.OpenFile(image, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}

	budget, err := files.FreeSpace(image)
	if err == nil {
		err = copySparse(ctx, from, to, (budget-reservedSpace)/exportCopies)
	}

	return errors.Join(err, to.Close())
}

// openDirect opens a device with O_DIRECT. A regular file is opened normally, because nothing bypasses its cache.
func openDirect(path string) (*os.File, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}

	flags := os.O_RDONLY
	if info.Mode()&fs.ModeDevice != 0 {
		flags |= unix.O_DIRECT
	}

	return os.OpenFile(path, flags, 0)
}

// copySparse copies the nonzero blocks, and fails if they exceed budget bytes.
func copySparse(ctx context.Context, from io.Reader, to *os.File, budget int64) error {
	// O_DIRECT needs a page-aligned buffer.
	block, err := unix.Mmap(-1, 0, copyBlock, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(block) }()

	zeros := make([]byte, copyBlock)

	for offset := int64(0); ; {
		if ctx.Err() != nil {
			return ctx.Err()
		}

		n, err := io.ReadFull(from, block)

		if n > 0 && !bytes.Equal(block[:n], zeros[:n]) {
			budget -= int64(n)
			if budget < 0 {
				return errors.New("not enough space for a copy on the node's state disk: free some space in " + filepath.Dir(to.Name()))
			}

			_, writeErr := to.WriteAt(block[:n], offset)
			if writeErr != nil {
				return writeErr
			}
		}

		offset += int64(n)

		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return to.Truncate(offset)
		}

		if err != nil {
			return err
		}
	}
}
