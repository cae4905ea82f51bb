package replica

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"antler/services/authority/consensus"
	"antler/services/mfs/files"
)

const (
	// DataDir is the name of the MooseFS data directory.
	DataDir = "mfs"

	storePrefix = "raft-"
	// minFree is the free space without which the log could not be extended.
	minFree = 2 * walSegmentSize
)

// Options select a store.
type Options struct {
	// Dir holds the store and the data directory.
	Dir         string
	Incarnation string
	// Fresh discards the store's content.
	Fresh bool
	// Owner is the user and group ID of mfsmaster.
	Owner  int
	Logger hclog.Logger
}

// unusable returns the error that the operator sees for a failed store.
func unusable(dir string, err error) error {
	return fmt.Errorf("use the metadata replica in %s: %w: this node does not vote, and retries; if the disk is sound and has space, "+
		`rebuild the replica from the other nodes with "antlerctl node replace"`, dir, err)
}

// Open checks and opens a store. Closing the result's log closes the replica too.
func Open(o Options) (*Replica, consensus.Store, error) {
	dir := filepath.Join(o.Dir, storePrefix+o.Incarnation)
	r := &Replica{
		incarnation: o.Incarnation, filesDir: filepath.Join(dir, "files"), dataDir: filepath.Join(o.Dir, DataDir), owner: o.Owner,
		failed: make(chan error, 1), done: make(chan struct{}), dirty: make(chan struct{}, 1), obsolete: make(chan struct{}, 1),
	}

	log, err := r.openLog(dir, o)
	if err != nil {
		return nil, consensus.Store{}, unusable(dir, err)
	}

	r.writer.Go(r.writeBehind)

	return r, consensus.Store{Log: guardedLog{log, r}, Snapshots: snapshotStore{r}, Changelog: r, Failed: r.failed, SnapshotWanted: r.obsolete}, nil
}

func (r *Replica) openLog(dir string, o Options) (log *wal.WAL, err error) {
	if err := r.prepareDirs(dir, o); err != nil {
		return nil, err
	}

	if r.snapshots, err = raft.NewFileSnapshotStoreWithLogger(dir, 1, o.Logger); err != nil {
		return nil, err
	}

	if log, err = openWAL(filepath.Join(dir, "wal"), o.Logger); err != nil {
		return nil, fmt.Errorf("open the Raft log: %w", err)
	}

	if err := r.check(log); err != nil {
		return nil, errors.Join(err, log.Close())
	}

	return log, nil
}

func (r *Replica) prepareDirs(dir string, o Options) (err error) {
	if o.Fresh {
		err = os.RemoveAll(dir)
	}

	if err = errors.Join(err, os.MkdirAll(r.filesDir, 0o700), os.MkdirAll(filepath.Join(dir, "wal"), 0o700)); err != nil {
		return err
	}

	temps, _ := filepath.Glob(r.path(tempPrefix + "*"))
	for _, temp := range temps {
		err = errors.Join(err, os.Remove(temp))
	}

	free, freeErr := files.FreeSpace(dir)
	if freeErr == nil && free < minFree {
		freeErr = fmt.Errorf("only %d MiB are free", free>>20)
	}

	return errors.Join(err, freeErr, syncPath(dir), syncPath(o.Dir))
}

// check verifies the snapshot's files and every entry of the log.
func (r *Replica) check(log *wal.WAL) error {
	index, m, err := r.lastSnapshot()
	if err == nil {
		err = r.verify(m.contents)
	}

	if err != nil {
		return err
	}

	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()

	switch {
	case firstErr != nil || lastErr != nil:
		return errors.Join(firstErr, lastErr)
	case first > index+1:
		return fmt.Errorf("the Raft log begins at entry %d, but the snapshot ends at entry %d", first, index)
	case last > 0 && last < index:
		// A crash has interrupted the installation of the snapshot. The log allows no gap.
		return log.DeleteRange(first, last)
	}

	if err := consensus.CheckEntries(log); err != nil {
		return fmt.Errorf("check the Raft log: %w", err)
	}

	return r.checkLogEnd(log, m, index+1, last)
}

// checkLogEnd detects a log that has lost committed entries. raft-wal takes damage near the end for a torn write, and
// silently truncates the log there. But the data directory has only committed changes, so it cannot be ahead of the log.
func (r *Replica) checkLogEnd(log raft.LogStore, snapshot manifest, first, last uint64) error {
	end, err := consensus.Replay(snapshot.State, log, first, last)
	if err != nil {
		return err
	}

	lineage, err := r.origin()
	if err != nil || lineage == 0 || lineage < end.Lineage {
		return err
	}

	if written, _ := files.LastVersion(r.dataDir); lineage > end.Lineage || written > end.Next {
		return fmt.Errorf("the Raft log ends at metadata version %d, but version %d was committed", end.Next, written)
	}

	return nil
}

// HasMetadata reports whether dir holds metadata of any store, or may do so.
func HasMetadata(dir string) bool {
	stored, err := files.ReadStored(filepath.Join(dir, DataDir), false)
	images, _ := filepath.Glob(filepath.Join(dir, storePrefix+"*", "files", "image-*"))

	return err != nil || stored.Version > 0 || len(images) > 0
}
