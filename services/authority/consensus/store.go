package consensus

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"antler/services/authority/fsm"
)

// LogFile is the name of the Raft log in the store's directory. The snapshots are in the same directory.
const LogFile = "raft.db"

// ReplaceAdvice is appended to every error about an unusable store.
const ReplaceAdvice = `this node does not vote; the other voters continue, and its replica and chunks are not affected. To restore its vote, give it a new store with "antlerctl node replace"`

// Log stores the Raft log, and the term and vote.
type Log interface {
	raft.LogStore
	raft.StableStore
	io.Closer
}

// Store is a voter's persistent Raft state.
type Store struct {
	Log       Log
	Snapshots raft.SnapshotStore
	// Changelog is nil unless the metadata's changelog shares the log.
	Changelog Changelog
	// Failed receives an error once the store can no longer be used. It may be nil.
	Failed <-chan error
	// SnapshotWanted requests a snapshot before Raft would take one. It may be nil.
	SnapshotWanted <-chan struct{}
}

// OpenStore checks the entire log in dir, and opens the store.
//
// The check detects a truncated file, pages that are inconsistent with their parent page, missing log entries, and
// corrupted commands (by their checksum). It cannot detect a corrupted term or vote, which have no checksum. If the
// disk fails later, while the log is memory-mapped, antlerd crashes and the next start detects the damage.
func OpenStore(dir string, logger hclog.Logger) (s Store, err error) {
	defer CatchFault(&err, "read the Raft store in "+dir)()

	path := filepath.Join(dir, LogFile)
	if err := checkLog(path); err != nil {
		return Store{}, fmt.Errorf("check the Raft log %s: %w: %s", path, err, ReplaceAdvice)
	}

	log, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{Timeout: time.Second}})
	if err != nil {
		return Store{}, fmt.Errorf("open the Raft log %s: %w: %s", path, err, ReplaceAdvice)
	}

	snapshots, err := raft.NewFileSnapshotStoreWithLogger(dir, 2, logger)
	if err != nil {
		return Store{}, errors.Join(fmt.Errorf("open the Raft snapshots in %s: %w: %s", dir, err, ReplaceAdvice), log.Close())
	}

	return Store{Log: log, Snapshots: snapshots}, nil
}

// HasState reports whether the store has a term, a log entry or a snapshot.
func (s Store) HasState() (bool, error) { return raft.HasExistingState(s.Log, s.Log, s.Snapshots) }

// Close closes the log.
func (s Store) Close() error {
	if s.Log == nil {
		return nil
	}

	return s.Log.Close()
}

// CatchFault converts a panic in bbolt, or a fault from reading past the end of a mapped file, into an error. Use it
// as: defer CatchFault(&err, operation)().
func CatchFault(err *error, operation string) func() {
	before := debug.SetPanicOnFault(true)

	return func() {
		debug.SetPanicOnFault(before)

		if r := recover(); r != nil {
			*err = fmt.Errorf("%s: the store is corrupt: %v: %s", operation, r, ReplaceAdvice)
		}
	}
}

// checkLog reads the whole log without modifying it.
func checkLog(path string) error {
	// A missing or empty file becomes a new log. Package authority decides later whether this node may start with an
	// empty log (bootstrap.go).
	if info, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}

	err := inspect(path, false, func(tx *bbolt.Tx) error {
		if err := checkSize(path, tx.Size()); err != nil {
			return err
		}

		return walk(tx)
	})

	// Once the file is known to be complete, load its freelist too. That happens in this goroutine; see walk.
	if err == nil {
		err = inspect(path, true, checkPages)
	}

	if err != nil {
		return err
	}

	return checkEntries(path)
}

// inspect calls check in a read-only transaction.
func inspect(path string, freePages bool, check func(*bbolt.Tx) error) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: freePages, Timeout: time.Second})
	if err != nil {
		return err
	}

	// Not deferred: after a panic in a transaction, Close would wait for it.
	err = db.View(check)

	return errors.Join(err, db.Close())
}

// checkPages runs bbolt's consistency check and returns the first error. It drains the channel, because the check
// keeps reading the file after an error and must finish before the file is closed.
func checkPages(tx *bbolt.Tx) error {
	var found error
	for err := range tx.Check() {
		found = cmp.Or(found, err)
	}

	return found
}

// checkSize detects a truncated file, before a page past its end is read.
func checkSize(path string, want int64) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}

	if info.Size() < want {
		return fmt.Errorf("file is truncated: %d bytes, want %d", info.Size(), want)
	}

	return nil
}

// walk reads every page in this goroutine, where CatchFault catches a fault. tx.Check reads them in a goroutine of its
// own, where a fault would crash the process.
func walk(tx *bbolt.Tx) error {
	return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error {
		return b.ForEach(func(_, _ []byte) error { return nil })
	})
}

// checkEntries decodes every entry.
func checkEntries(path string) (err error) {
	log, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: time.Second}})
	if err != nil {
		return err
	}

	// raft-boltdb ends its transactions even after a panic, so Close does not wait.
	defer func() { err = errors.Join(err, log.Close()) }()

	return CheckEntries(log)
}

// CheckEntries reads and decodes every entry of the log.
func CheckEntries(log raft.LogStore) error {
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()

	if err := errors.Join(firstErr, lastErr); err != nil {
		return err
	}

	for i := first; i <= last && last > 0; i++ {
		if err := checkEntry(log, i); err != nil {
			return fmt.Errorf("entry %d of %d to %d: %w", i, first, last, err)
		}
	}

	return nil
}

func checkEntry(log raft.LogStore, index uint64) (err error) {
	defer CatchFault(&err, "decode the entry")()

	var entry raft.Log
	if err := log.GetLog(index, &entry); err != nil {
		return err
	}

	if entry.Index != index {
		return fmt.Errorf("entry has index %d", entry.Index)
	}

	if entry.Type == raft.LogConfiguration {
		raft.DecodeConfiguration(entry.Data) // panics on corrupt data; see CatchFault
	}

	if entry.Type != raft.LogCommand {
		return nil
	}

	if fsm.IsChange(entry.Data) {
		_, err := fsm.DecodeChange(entry.Data)

		return err
	}

	// A command of a later version is accepted here; a corrupt one is not.
	if _, err := fsm.DecodeCommand(entry.Data); errors.Is(err, fsm.ErrMalformed) {
		return err
	}

	return nil
}
