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

// What all clients of a file system share is in one directory beside theirs: names that they
// claim and release, a file that they put content into and get it from, and one that they lock.

// sharedNames that all clients of a file system claim and release.
const sharedNames = 4

// sharedDir is where all of it is.
func sharedDir(root string) string { return filepath.Join(filepath.Dir(root), "shared") }

func (w *worker) claim(release bool) {
	name := fmt.Sprintf("c%d", w.random.IntN(sharedNames))
	path := filepath.Join(sharedDir(w.root), name)
	op := history.Op{Kind: history.Claim, Path: name}
	do, answered := func() error {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}

		return f.Close()
	}, fs.ErrExist

	if release {
		op.Kind, do, answered = history.Release, func() error { return os.Remove(path) }, fs.ErrNotExist
	}

	w.call(&op, func() error {
		err := do()
		op.Took = err == nil

		if errors.Is(err, answered) && w.mounted() {
			return nil
		}

		return err
	})
}

// share is one of all that.
func (w *worker) share() {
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
		w.turnLock()
	default:
		w.ask()
	}
}

// sharedFile is what is put, and renamed to it: so it is there as a whole or not at all.
func sharedFile(root string) string { return filepath.Join(sharedDir(root), "file") }

func (w *worker) put() {
	// No other client writes the same, be it of the same seed.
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

// get reads what is there. No two files there are the same one, so that nothing of an
// earlier one in this machine's memory can be taken for it.
func (w *worker) get() {
	op := history.Op{Kind: history.Get, Path: "file"}

	w.call(&op, func() error {
		var (
			content []byte
			err     error
		)

		// Another may come between its name and its content.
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

// turnLock takes the lock, or gives it back. It isn't waited for.
func (w *worker) turnLock() {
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
			op.Took, w.lock = true, file

			return nil
		}

		file.Close()

		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil
		}

		return err
	})
}

// ask the master for the version of its metadata, as anybody may.
func (w *worker) ask() {
	op := history.Op{Kind: history.Ask}

	w.call(&op, func() error {
		info, err := protocol.Probe(context.Background(), w.master)
		op.Version = info.MetaVersion

		return err
	})
}

// mounted: without its mount a client is told that nothing is there.
func (w *worker) mounted() bool {
	_, err := os.Stat(sharedDir(w.root))

	return err == nil
}
