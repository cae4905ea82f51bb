package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/history"
)

// counter numbers the operations of all workers.
type counter struct{ n atomic.Int64 }

func (c *counter) next() int { return int(c.n.Add(1)) }

// failurePause keeps a client whose every operation fails from flooding the record.
const failurePause = 100 * time.Millisecond

// file is a file whose creation was acknowledged.
type file struct {
	path    string
	content []byte
}

// worker runs one operation at a time in its own directory. It never touches a path again after an operation on it has
// failed, so that the checker can determine the path's possible states.
type worker struct {
	host   *host
	root   string
	number int
	// master is the address of the cluster's master. If it is set, the worker runs the mixed workload, and not only
	// the fast operations.
	master string
	ids    *counter
	random *rand.Rand

	dir   string
	files []file
	// lock is the shared lock file while this worker holds its lock.
	lock *os.File
}

func newWorker(h *host, root string, seed uint64, number int, ids *counter, master string) *worker {
	return &worker{
		host: h, root: root, number: number, ids: ids, master: master,
		random: rand.New(rand.NewPCG(seed, uint64(number))),
	}
}

// run performs operations until the worker is stopped. After each it pauses for as long as the operation took, within
// minPause and maxPause.
func (w *worker) run(stopped <-chan struct{}, minPause, maxPause time.Duration) {
	w.mkdir()

	for pause := time.Duration(0); !sleepOrStop(stopped, pause); {
		begin := time.Now()
		w.step()
		pause = max(minPause, min(time.Since(begin), maxPause))
	}
}

// sleepOrStop waits for the pause, and reports whether the workers were stopped before or during it.
func sleepOrStop(stopped <-chan struct{}, pause time.Duration) bool {
	if pause == 0 {
		select {
		case <-stopped:
			return true
		default:
			return false
		}
	}

	select {
	case <-stopped:
		return true
	case <-time.After(pause):
		return false
	}
}

// step performs one random operation, most often a create. Renames, unlinks and appends need existing files.
func (w *worker) step() {
	if w.master != "" && w.random.IntN(3) == 0 {
		w.mixedStep()

		return
	}

	choice := w.random.IntN(20)

	switch {
	case choice == 0 || w.dir == "":
		w.mkdir()
	case choice < 4 && len(w.files) > 8:
		w.rename()
	case choice < 6 && len(w.files) > 8:
		w.unlink()
	case choice < 8 && len(w.files) > 8:
		w.append()
	default:
		w.create()
	}
}

// mixedStep performs one of the additional operations of a mixed workload.
func (w *worker) mixedStep() {
	choice := w.random.IntN(20)

	switch {
	case choice < 2 && len(w.files) > 8:
		w.overwrite()
	case choice < 4 && len(w.files) > 8:
		w.xattr()
	case choice < 8 && len(w.files) > 8:
		w.read()
	case choice < 9 && w.dir != "":
		w.createLarge()
	default:
		w.sharedStep()
	}
}

// call reports the operation to the host, performs it, and reports the result. It returns whether it succeeded.
func (w *worker) call(op *history.Op, do func() error) bool {
	op.ID, op.Worker, op.Start = w.ids.next(), w.number, time.Now().UnixNano()
	_ = w.host.send(history.Message{Op: op})

	err := do()

	op.Done, op.End = true, time.Now().UnixNano()
	if err != nil {
		op.Err = err.Error()
	}

	_ = w.host.send(history.Message{Op: op})

	if err != nil {
		// On a dead mount every operation fails immediately.
		time.Sleep(failurePause)
	}

	return err == nil
}

func (w *worker) mkdir() {
	dir := fmt.Sprintf("w%d-d%d", w.number, w.random.Uint32())
	op := history.Op{Kind: history.Mkdir, Path: dir}

	if w.call(&op, func() error { return os.Mkdir(filepath.Join(w.root, dir), 0o755) }) {
		w.dir = dir
	}
}

func (w *worker) create() {
	path := filepath.Join(w.dir, fmt.Sprintf("f%08x", w.random.Uint32()))

	if content := w.bytes(1 + w.random.IntN(4096)); w.createFile(path, 0, content) {
		w.files = append(w.files, file{path, content})
	}
}

// chunkSize is the size of a MooseFS chunk in bytes.
const chunkSize = 64 << 20

// createLarge creates a file of several 64 KiB blocks, which is never modified again. Occasionally the file reaches
// into a second chunk. Most of the first chunk is then a hole, because replication reads all of its data.
func (w *worker) createLarge() {
	path := filepath.Join(w.dir, fmt.Sprintf("l%08x", w.random.Uint32()))

	if w.random.IntN(20) == 0 {
		w.createFile(path, chunkSize-history.TailSize/2, w.bytes(history.TailSize))

		return
	}

	w.createFile(path, 0, w.bytes(64<<10+w.random.IntN(448<<10)))
}

func (w *worker) createFile(path string, at int64, content []byte) bool {
	op := history.Op{Kind: history.Create, Path: path, Hash: history.Hash(content), Size: len(content)}

	if w.call(&op, func() error { return w.write(path, os.O_CREATE|os.O_EXCL, at, content) }) {
		return true
	}

	// Clean up as an application would; the checker accepts the file's presence and its absence. Truncate it first,
	// because a chunk that was allocated and never created would otherwise go to the trash with the file
	// (docs/limits.md).
	_ = os.Truncate(filepath.Join(w.root, path), 0)
	_ = os.Remove(filepath.Join(w.root, path))

	return false
}

func (w *worker) append() {
	f := w.take()
	more := w.bytes(1 + w.random.IntN(2048))
	content := append(append([]byte(nil), f.content...), more...)
	op := history.Op{Kind: history.Append, Path: f.path, Hash: history.Hash(content), Size: len(content)}

	if w.call(&op, func() error { return w.write(f.path, os.O_APPEND, 0, more) }) {
		w.files = append(w.files, file{f.path, content})
	}
}

func (w *worker) overwrite() {
	f := w.take()
	at := w.random.IntN(len(f.content))
	with := w.bytes(1 + w.random.IntN(min(2048, len(f.content)-at)))
	content := slices.Concat(f.content[:at], with, f.content[at+len(with):])
	op := history.Op{Kind: history.Overwrite, Path: f.path, Hash: history.Hash(content), Size: len(content), At: at}

	if at > 0 {
		op.Head = history.Hash(content[:at])
	}

	if w.call(&op, func() error { return w.write(f.path, 0, int64(at), with) }) {
		w.files = append(w.files, file{f.path, content})
	}
}

func (w *worker) xattr() {
	f, value := w.take(), w.bytes(1+w.random.IntN(64))
	op := history.Op{Kind: history.Xattr, Path: f.path, Hash: history.Hash(value)}

	if w.call(&op, func() error { return unix.Setxattr(filepath.Join(w.root, f.path), history.XattrName, value, 0) }) {
		w.files = append(w.files, f)
	}
}

// read reads a file with O_DIRECT, like a client that has none of it cached.
func (w *worker) read() {
	f := w.take()
	op := history.Op{Kind: history.Read, Path: f.path}

	if w.call(&op, func() error {
		content, err := readTail(filepath.Join(w.root, f.path), unix.O_DIRECT)
		op.Hash, op.Size = history.Hash(content), len(content)

		return err
	}) {
		w.files = append(w.files, f)
	}
}

func (w *worker) rename() {
	f := w.take()
	to := filepath.Join(w.dir, fmt.Sprintf("r%08x", w.random.Uint32()))
	op := history.Op{Kind: history.Rename, Path: f.path, To: to}

	if w.call(&op, func() error { return os.Rename(filepath.Join(w.root, f.path), filepath.Join(w.root, to)) }) {
		w.files = append(w.files, file{to, f.content})
	}
}

func (w *worker) unlink() {
	f := w.take()
	op := history.Op{Kind: history.Unlink, Path: f.path}

	w.call(&op, func() error { return os.Remove(filepath.Join(w.root, f.path)) })
}

// take removes a random file from the list. The caller puts it back once its operation is acknowledged.
func (w *worker) take() file {
	i := w.random.IntN(len(w.files))
	f := w.files[i]
	w.files = append(w.files[:i], w.files[i+1:]...)

	return f
}

func (w *worker) write(path string, flags int, at int64, content []byte) error {
	f, err := os.OpenFile(filepath.Join(w.root, path), os.O_WRONLY|flags, 0o644)
	if err != nil {
		return err
	}

	_, err = f.Seek(at, io.SeekStart)
	if err == nil {
		_, err = f.Write(content)
	}

	if err == nil {
		err = f.Sync()
	}

	closeErr := f.Close()
	if err == nil {
		err = closeErr
	}

	return err
}

func (w *worker) bytes(n int) []byte {
	content := make([]byte, (n+7)&^7)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(content[i:], w.random.Uint64())
	}

	return content[:n:n]
}
