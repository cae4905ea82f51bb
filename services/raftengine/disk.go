package raftengine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"antler/api/constants"
	"antler/services/authority/fsm"
	"antler/services/mfs/files"
)

const (
	// commitTimeout limits the wait for one change that the engine itself proposes.
	commitTimeout = 30 * time.Second
	// uploadPart is the size of the log entries that carry an image.
	uploadPart = 64 << 10
)

// Disk implements metadata.Disk. The directory is always there, so mounting it only records that this node uses it.
type Disk struct {
	Engine *Engine
	// InUseFlag is a file that survives a restart of antlerd, but not a reboot.
	InUseFlag string
	// Stage is the directory in which a restore has staged its image.
	Stage string
}

// HasFileSystem implements metadata.Disk.
func (Disk) HasFileSystem(string) (bool, error) { return true, nil }

// Format implements metadata.Disk. It is never called, because the directory is on an existing file system.
func (Disk) Format(context.Context, string) error { return errors.ErrUnsupported }

// Mount implements metadata.Disk.
func (d Disk) Mount(context.Context, string) error { return os.WriteFile(d.InUseFlag, nil, 0o600) }

// Mounted implements metadata.Disk.
func (d Disk) Mounted() (bool, error) {
	_, err := os.Stat(d.InUseFlag)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}

	return err == nil, err
}

// Unmount implements metadata.Disk.
func (d Disk) Unmount(context.Context) error { return os.RemoveAll(d.InUseFlag) }

// Prepare implements metadata.Disk. Once it returns, the data directory has every committed change.
func (d Disk) Prepare(empty bool) error {
	if empty {
		// mfsmaster starts the empty metadata at version 1.
		return d.install(strings.NewReader(files.Empty), 1, 1)
	}

	r, state, err := d.Engine.held()
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
	defer cancel()

	if _, err := d.Engine.commitAndApply(ctx, r, fsm.Change{Op: fsm.OpSync, Epoch: state.Epoch}); err != nil {
		return fmt.Errorf("catch up with the Raft log: %w", err)
	}

	return r.Prepare()
}

// Repair implements metadata.Disk. There is no journal that could undo a repair.
func (Disk) Repair() error { return nil }

// Install implements metadata.Disk.
func (d Disk) Install(want files.Stored, epoch uint64) error {
	if d.installedSince(epoch) {
		return nil
	}

	image, err := os.Open(filepath.Join(d.Stage, "metadata.mfs"))
	if err != nil {
		return fmt.Errorf("restore metadata: %w: run \"antlerctl metadata restore\" again", err)
	}

	defer image.Close()

	// Check the open file, because the stage is emptied whenever another source is examined.
	found, err := files.ReadImage(image)
	if err != nil || found.Version != want.Version || found.ID != want.ID {
		return errors.Join(err, fmt.Errorf("restore metadata: %s has version %d of %016X, but the quorum agreed to version %d of %016X: run \"antlerctl metadata restore\" again",
			image.Name(), found.Version, found.ID, want.Version, want.ID))
	}

	return d.install(image, want.Version, epoch)
}

func (d Disk) installedSince(epoch uint64) bool {
	_, state, err := d.Engine.held()

	return err == nil && state.Log.Lineage >= epoch
}

// install sends an image through the log to every node, unless one has been installed since the epoch.
func (d Disk) install(image io.Reader, version, since uint64) error {
	r, state, err := d.Engine.held()
	if err != nil || state.Log.Lineage >= since {
		return err
	}

	next := fsm.Change{Epoch: state.Epoch, Run: rand.Uint64() | 1, Version: version}
	commit := func(op fsm.Op, data []byte) error {
		ctx, cancel := context.WithTimeout(context.Background(), commitTimeout)
		defer cancel()

		next.Op, next.Data = op, data
		_, err := d.Engine.commitAndApply(ctx, r, next)
		next.Seq++

		return err
	}

	err = commit(fsm.OpInstallBegin, nil)

	for part := make([]byte, uploadPart); err == nil; {
		var n int

		if n, err = image.Read(part); n > 0 {
			err = commit(fsm.OpInstallData, part[:n])
		}
	}

	if errors.Is(err, io.EOF) {
		err = commit(fsm.OpInstallEnd, nil)
	}

	if err != nil {
		return fmt.Errorf("install the metadata: %w", err)
	}

	return nil
}

// Stored implements metadata.Disk.
func (d Disk) Stored(fullScan bool) (files.Stored, error) {
	return files.ReadStored(d.Engine.DataDir(), fullScan)
}

// LastTime implements metadata.Disk.
func (d Disk) LastTime() (time.Time, error) { return files.LastTime(d.Engine.DataDir()) }

// Healthy implements metadata.Disk. Lack of space is an error, because another node may have some.
func (d Disk) Healthy() (uint64, error) {
	free, err := files.FreeSpace(d.Engine.Dir)
	if err != nil {
		return 0, fmt.Errorf("stat the replica's file system: %w", err)
	}

	if needed := d.NextDump() + constants.MinReplicaFree; uint64(free) < needed {
		return 0, fmt.Errorf("the replica's file system has %d MiB free, but mfsmaster needs %d MiB: free some space on the disk of %s", free>>20, needed>>20, d.Engine.Dir)
	}

	return uint64(free), nil
}

// NextDump implements metadata.Disk.
func (d Disk) NextDump() uint64 { return files.NextDump(d.Engine.DataDir()) }

// Prune implements metadata.Disk. The replica removes its obsolete files after each snapshot.
func (Disk) Prune(bool) (string, error) { return "", nil }
