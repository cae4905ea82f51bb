package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/history"
	"antler/services/mfs/protocol"
)

// All clients of a file system share one directory next to their own. It holds names that they claim and release, a
// file that they replace and read, and a file that they lock.

// sharedNames is the number of names that the clients claim and release.
const sharedNames = 4

// sharedDir returns the shared directory.
func sharedDir(root string) string { return filepath.Join(filepath.Dir(root), "shared") }

func (w *worker) claim(release bool) {
	name := fmt.Sprintf("c%d", w.random.IntN(sharedNames))
	path := filepath.Join(sharedDir(w.root), name)
	op := history.Op{Kind: history.Claim, Path: name}
	do, expected := func() error {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}

		return f.Close()
	}, fs.ErrExist

	if release {
		op.Kind, do, expected = history.Release, func() error { return os.Remove(path) }, fs.ErrNotExist
	}

	w.call(&op, func() error {
		err := do()
		op.Applied = err == nil

		if errors.Is(err, expected) && w.mounted() {
			return nil
		}

		return err
	})
}

// sharedStep performs one random operation on the shared objects.
func (w *worker) sharedStep() {
	switch w.random.IntN(10) {
	case 0, 1:
		w.claim(false)
	case 2, 3:
		w.claim(true)
	case 4:
		w.put()
	case 5, 6:
		w.get()
	case 7, 8:
		w.toggleLock()
	default:
		w.probe()
	}
}

// sharedFile returns the path of the shared file. put replaces it atomically with a rename.
func sharedFile(root string) string { return filepath.Join(sharedDir(root), "file") }

func (w *worker) put() {
	// The directory name makes the content unique, even among clients with the same seed.
	next, content := fmt.Sprintf("p%08x", w.random.Uint32()), append([]byte(w.root), w.bytes(64)...)
	op := history.Op{Kind: history.Put, Path: "file", Hash: history.Hash(content), Size: len(content)}

	w.call(&op, func() error {
		err := w.write(next, os.O_CREATE|os.O_EXCL, 0, content)
		if err != nil {
			return err
		}

		return os.Rename(filepath.Join(w.root, next), sharedFile(w.root))
	})
}

// get reads the shared file. Every put creates a new inode, so cached data of an earlier version cannot be mistaken
// for the current one.
func (w *worker) get() {
	op := history.Op{Kind: history.Get, Path: "file"}

	w.call(&op, func() error {
		var (
			content []byte
			err     error
		)

		// Retry, because a put may replace the file between the lookup and the read.
		for range 10 {
			content, err = readTail(sharedFile(w.root), 0)
			if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESTALE) {
				break
			}
		}

		switch {
		case err == nil:
			op.Hash, op.Size = history.Hash(content), len(content)
		case errors.Is(err, fs.ErrNotExist) && w.mounted():
			return nil
		}

		return err
	})
}

// toggleLock releases the lock if the worker holds it, and otherwise tries to take it without blocking.
func (w *worker) toggleLock() {
	if w.lock != nil {
		op := history.Op{Kind: history.Unlock, Path: "lock"}

		w.call(&op, func() error {
			defer w.lock.Close()

			return unix.Flock(int(w.lock.Fd()), unix.LOCK_UN)
		})
		w.lock = nil

		return
	}

	op := history.Op{Kind: history.Lock, Path: "lock"}

	w.call(&op, func() error {
		file, err := os.OpenFile(filepath.Join(sharedDir(w.root), "lock"), os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}

		err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			op.Applied, w.lock = true, file

			return nil
		}

		file.Close()

		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil
		}

		return err
	})
}

// probe asks the master for its metadata version, which needs no authentication.
func (w *worker) probe() {
	op := history.Op{Kind: history.Probe}

	w.call(&op, func() error {
		info, err := protocol.Probe(context.Background(), w.master)
		op.Version = info.MetaVersion

		return err
	})
}

// mounted reports whether MooseFS is mounted. Without the mount, every path would appear not to exist.
func (w *worker) mounted() bool {
	_, err := os.Stat(sharedDir(w.root))

	return err == nil
}
