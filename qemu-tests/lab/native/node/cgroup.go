package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// cgroupPrefix starts the name of a machine's cgroup. initScope is its child for the init and the units.
const cgroupPrefix, initScope = "antler-lab-", "init.scope"

// cgroup is the root of a machine's cgroups. It is locked for as long as its board lives.
type cgroup struct{ dir *os.File }

// newCgroup creates a machine's cgroup, and removes the empty ones of boards that were killed.
func newCgroup() (cgroup, error) {
	root, err := native.CgroupRoot()
	if err != nil {
		return cgroup{}, err
	}

	// This lock keeps other boards from removing the new cgroup before it is locked.
	all, err := lockDir(root, unix.LOCK_EX)
	if err != nil {
		return cgroup{}, err
	}
	defer all.Close()

	others, _ := filepath.Glob(filepath.Join(root, cgroupPrefix+"*"))
	for _, path := range others {
		if dir, err := lockDir(path, unix.LOCK_EX|unix.LOCK_NB); err == nil {
			_ = cgroup{dir}.remove()
		}
	}

	path, err := os.MkdirTemp(root, cgroupPrefix)
	if err != nil {
		return cgroup{}, fmt.Errorf("create a cgroup: %w", err)
	}

	dir, err := lockDir(path, unix.LOCK_EX)

	return cgroup{dir}, err
}

func lockDir(path string, how int) (*os.File, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	if err = unix.Flock(int(dir.Fd()), how); err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), dir.Close())
	}

	return dir, nil
}

// freeze stops or continues all processes. A process that is in a system call stops when that returns.
func (c cgroup) freeze(on bool) error {
	value := "0"
	if on {
		value = "1"
	}

	return os.WriteFile(filepath.Join(c.dir.Name(), "cgroup.freeze"), []byte(value), 0)
}

// kill sends SIGKILL to all processes, frozen or not.
func (c cgroup) kill() error {
	return os.WriteFile(filepath.Join(c.dir.Name(), "cgroup.kill"), []byte("1"), 0)
}

// remove removes the cgroup and its descendants, and releases the lock. It fails while they have processes.
func (c cgroup) remove() error {
	defer c.dir.Close()

	var dirs []string

	err := filepath.WalkDir(c.dir.Name(), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			dirs = append(dirs, path)
		}

		return err
	})

	for _, dir := range slices.Backward(dirs) {
		err = errors.Join(err, os.Remove(dir))
	}

	return err
}

// populated reports whether the cgroup or a descendant has a process.
func (c cgroup) populated() bool {
	events, _ := os.ReadFile(filepath.Join(c.dir.Name(), "cgroup.events"))

	return bytes.Contains(events, []byte("populated 1"))
}
