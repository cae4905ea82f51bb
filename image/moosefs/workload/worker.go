package workload

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// errorDelay keeps a worker on a broken mount from collecting errors without limit.
const errorDelay = 100 * time.Millisecond

// worker runs one operation at a time. Nothing else changes its directory, so every operation must succeed.
type worker struct {
	parent string
	random *rand.Rand

	model      Model
	rounds     int
	errors     []string
	operations atomic.Int64
}

// nextRound continues in a new directory. After an error, the state of the previous one is unknown.
func (w *worker) nextRound() error {
	w.rounds++
	w.model = Model{Round: strconv.Itoa(w.rounds), Nodes: map[string]*Node{}}
	for _, directory := range directories {
		if err := os.MkdirAll(w.path(directory), 0o755); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) path(name string) string { return filepath.Join(w.parent, w.model.Round, name) }

func (w *worker) pick() string {
	return filepath.Join(directories[w.random.IntN(len(directories))], names[w.random.IntN(len(names))])
}

// step runs one random operation that is valid in the model.
func (w *worker) step() {
	name := w.pick()
	operate := w.change
	if w.model.Nodes[name] == nil {
		operate = w.create
	}
	if operation, err := operate(name); err != nil {
		err = fmt.Errorf("%s %s: %w", operation, w.path(name), err)
		w.errors = append(w.errors, errors.Join(err, w.nextRound()).Error())
		time.Sleep(errorDelay)
	}
	w.operations.Add(1)
}

// create creates an inode under a name that does not exist.
func (w *worker) create(name string) (operation string, err error) {
	node, path := new(Node), w.path(name)
	w.model.Nodes[name] = node
	switch w.random.IntN(6) {
	case 0, 1:
		node.Type = fs.ModeDir
		return "mkdir", unix.Mkdir(path, 0o755)
	case 2:
		node.Type = fs.ModeNamedPipe
		return "mkfifo", unix.Mkfifo(path, 0o644)
	case 3:
		node.Type, node.Content = fs.ModeSymlink, fmt.Sprint(w.random.Uint64())
		return "symlink", unix.Symlink(node.Content, path)
	case 4:
		node.Content = fmt.Sprint(w.random.Uint64())
	}
	return "create", createFile(path, node.Content)
}

func createFile(path, content string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	if content != "" {
		_, err = file.WriteString(content)
		err = errors.Join(err, file.Sync())
	}
	return errors.Join(err, file.Close())
}

// change moves, links, modifies or removes a name that exists.
func (w *worker) change(name string) (operation string, err error) {
	nodes, otherName := w.model.Nodes, w.pick()
	node, other := nodes[name], nodes[otherName]
	path, otherPath := w.path(name), w.path(otherName)

	switch choice := w.random.IntN(7); {
	case choice == 0 && other == nil && !node.Type.IsDir():
		nodes[otherName] = node
		return "link from", unix.Link(path, otherPath)
	case choice <= 1 && other == nil:
		nodes[otherName] = node
		delete(nodes, name)
		return "rename without replacing", unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, otherPath, unix.RENAME_NOREPLACE)
	case choice == 1 && other != node:
		nodes[name], nodes[otherName] = other, node
		return "exchange", unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, otherPath, unix.RENAME_EXCHANGE)
	case choice == 2 && other != node && (other == nil || other.Type.IsDir() == node.Type.IsDir()):
		nodes[otherName] = node
		delete(nodes, name)
		return "rename", unix.Rename(path, otherPath)
	case (choice == 3 || choice == 4) && node.Type.IsRegular():
		if node.HasAttribute = !node.HasAttribute; node.HasAttribute {
			return "setxattr", unix.Setxattr(path, attribute, []byte("set"), unix.XATTR_CREATE)
		}
		return "removexattr", unix.Removexattr(path, attribute)
	}

	delete(nodes, name)
	if node.Type.IsDir() {
		return "rmdir", unix.Rmdir(path)
	}
	return "unlink", unix.Unlink(path)
}
