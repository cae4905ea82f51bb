package replica

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"antler/services/authority/consensus"
	"antler/services/mfs/files"
)

// walSegmentSize is small, because the log is compacted in whole segments and each is preallocated.
const walSegmentSize = 8 << 20

// openWAL opens the Raft log in dir.
func openWAL(dir string, logger hclog.Logger) (log *wal.WAL, err error) {
	// raft-wal does not close its database after an error, and the next attempt would wait for the lock forever.
	meta := &metadb.BoltMetaDB{}

	defer func() {
		if err != nil {
			err = errors.Join(err, meta.Close())
		}
	}()
	defer consensus.CatchFault(&err, "read the Raft log")()

	// Entries whose flush was interrupted or has failed must not pass for durable ones.
	segments, _ := filepath.Glob(filepath.Join(dir, "*.wal"))
	for _, path := range segments {
		if err := files.Flush(path); err != nil {
			return nil, err
		}
	}

	return wal.Open(dir, wal.WithSegmentSize(walSegmentSize), wal.WithLogger(logger), wal.WithMetaStore(meta),
		wal.WithSegmentFiler(unsealingFiler{segment.NewFiler(dir, walfs.New()), dir}))
}

// unsealingFiler works around a fault of raft-wal v0.4.2. The batch that fills a segment seals it, and the next segment
// is recorded afterwards. After a crash in between, the log would reject every write with ErrSealed.
type unsealingFiler struct {
	types.SegmentFiler

	dir string
}

// RecoverTail implements types.SegmentFiler. It replaces a sealed tail with an unsealed copy, which the next batch
// seals again.
func (f unsealingFiler) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	tail, err := f.SegmentFiler.RecoverTail(info)
	if err != nil {
		return nil, err
	}

	if sealed, _, err := tail.Sealed(); err != nil || !sealed {
		return tail, err
	}

	if err := errors.Join(f.copyUnsealed(info, tail), tail.Close()); err != nil {
		// The cause is not wrapped, because raft-wal takes ErrNotExist for an empty tail.
		return nil, fmt.Errorf("reopen the last segment for writing: %s", err.Error())
	}

	return f.SegmentFiler.RecoverTail(info)
}

func (f unsealingFiler) copyUnsealed(info types.SegmentInfo, tail types.SegmentWriter) error {
	// frameOverhead exceeds an entry's header, padding and index entry.
	const frameOverhead = 32

	var entries []types.LogEntry

	for index := info.BaseIndex; index <= tail.LastIndex(); index++ {
		entry, err := tail.GetLog(index)
		if err != nil {
			return err
		}

		entries = append(entries, types.LogEntry{Index: index, Data: bytes.Clone(entry.Bs)})
		info.SizeLimit += uint32(len(entry.Bs)) + frameOverhead

		_ = entry.Close()
	}

	temp := filepath.Join(filepath.Dir(f.dir), tempPrefix+"wal")
	if err := errors.Join(os.RemoveAll(temp), os.Mkdir(temp, 0o700)); err != nil {
		return err
	}

	defer os.Remove(temp)

	copied, err := segment.NewFiler(temp, walfs.New()).Create(info)
	if err != nil {
		return err
	}

	if err := errors.Join(copied.Append(entries), copied.Close()); err != nil {
		return err
	}

	name := segment.FileName(info)

	return errors.Join(os.Rename(filepath.Join(temp, name), filepath.Join(f.dir, name)), syncPath(f.dir))
}

// guardedLog makes the replica fail if a write to the log fails or hangs.
type guardedLog struct {
	*wal.WAL

	replica *Replica
}

// StoreLog implements raft.LogStore.
func (g guardedLog) StoreLog(entry *raft.Log) error { return g.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. After a failure it writes nothing: a later flush would not report the lost data.
func (g guardedLog) StoreLogs(entries []*raft.Log) error {
	if err := g.replica.Err(); err != nil {
		return err
	}

	return g.replica.guard(func() error { return g.WAL.StoreLogs(entries) })
}

// SetUint64 implements raft.StableStore. It hides a failure to store the term, on which Raft would panic. That is safe
// because the replica has then failed: it stores no vote and no entry in that term, and Raft is about to be stopped.
func (g guardedLog) SetUint64(key []byte, value uint64) error {
	err := g.replica.Err()
	if err == nil {
		err = g.replica.guard(func() error { return g.WAL.SetUint64(key, value) })
	}

	if string(key) == "CurrentTerm" {
		return nil
	}

	return err
}

// DeleteRange implements raft.LogStore.
func (g guardedLog) DeleteRange(first, last uint64) error {
	return g.replica.guard(func() error { return g.WAL.DeleteRange(first, last) })
}

// Close implements io.Closer.
func (g guardedLog) Close() error { return errors.Join(g.replica.close(), g.WAL.Close()) }
