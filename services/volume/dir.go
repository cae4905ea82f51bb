package volume

import (
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// dir is an open directory. Its methods descend exactly one path component and never follow a symbolic link, "..", an
// absolute path or a mount point. os.Root is not strict enough: it follows links within the tree and crosses mounts.
type dir struct{ *os.File }

// checkComponent returns EINVAL unless name is a single path component.
func checkComponent(name string) error {
	if name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
		return &os.PathError{Op: "open", Path: name, Err: unix.EINVAL}
	}

	return nil
}

// sub opens the named subdirectory.
func (d dir) sub(name string) (dir, error) {
	if err := checkComponent(name); err != nil {
		return dir{}, err
	}

	how := unix.OpenHow{
		Flags:   unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_MAGICLINKS | unix.RESOLVE_NO_XDEV,
	}

	var fd int

	err := d.do("open", name, func() (err error) {
		fd, err = unix.Openat2(int(d.Fd()), name, &how)

		return err
	})
	if err != nil {
		return dir{}, err
	}

	return dir{os.NewFile(uintptr(fd), d.Name()+"/"+name)}, nil
}

// reopen returns a new descriptor for the directory.
func (d dir) reopen() (dir, error) {
	var fd int

	err := d.do("open", ".", func() (err error) {
		fd, err = unix.Openat(int(d.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)

		return err
	})
	if err != nil {
		return dir{}, err
	}

	return dir{os.NewFile(uintptr(fd), d.Name())}, nil
}

// mkdir creates a directory with exactly the given mode and opens it. An existing directory is opened unchanged.
func (d dir) mkdir(name string, mode uint32) (dir, error) {
	if err := checkComponent(name); err != nil {
		return dir{}, err
	}

	err := d.do("mkdir", name, func() error { return unix.Mkdirat(int(d.Fd()), name, mode) })
	if errors.Is(err, unix.EEXIST) {
		return d.sub(name)
	}

	if err != nil {
		return dir{}, err
	}

	sub, err := d.sub(name)
	if err != nil {
		return dir{}, err
	}

	// Set the mode explicitly, because mkdir applies the process's umask.
	if err := d.do("chmod", name, func() error { return unix.Fchmod(int(sub.Fd()), mode) }); err != nil {
		return dir{}, errors.Join(err, sub.Close())
	}

	return sub, nil
}

// rename moves the named subdirectory to to/newName. It can replace only an empty directory.
func (d dir) rename(name string, to dir, newName string) error {
	if err := errors.Join(checkComponent(name), checkComponent(newName)); err != nil {
		return err
	}

	return d.do("rename", name, func() error {
		return unix.Renameat(int(d.Fd()), name, int(to.Fd()), newName)
	})
}

// exchange atomically swaps two entries.
func (d dir) exchange(a, b string) error {
	if err := errors.Join(checkComponent(a), checkComponent(b)); err != nil {
		return err
	}

	return d.do("exchange", a, func() error { return unix.Renameat2(int(d.Fd()), a, int(d.Fd()), b, unix.RENAME_EXCHANGE) })
}

// remove removes a file, link or empty directory.
func (d dir) remove(name string) error {
	if err := checkComponent(name); err != nil {
		return err
	}

	err := d.do("unlink", name, func() error { return unix.Unlinkat(int(d.Fd()), name, 0) })
	if !errors.Is(err, unix.EISDIR) {
		return err
	}

	return d.do("rmdir", name, func() error { return unix.Unlinkat(int(d.Fd()), name, unix.AT_REMOVEDIR) })
}

// names returns the first limit entry names of the directory, or all of them if limit is 0.
func (d dir) names(limit int) ([]string, error) {
	if _, err := d.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}

	names, err := d.Readdirnames(limit)
	if errors.Is(err, io.EOF) {
		return nil, nil
	}

	return names, err
}

// getXattr returns an extended attribute of the directory, or nil if it is not set.
func (d dir) getXattr(name string) ([]byte, error) {
	// Linux limits a value to 64 KiB (XATTR_SIZE_MAX).
	value := make([]byte, 64<<10)

	var n int

	err := d.do("getxattr", name, func() (err error) {
		n, err = unix.Fgetxattr(int(d.Fd()), name, value)

		return err
	})
	if errors.Is(err, unix.ENODATA) {
		return nil, nil
	}

	if err != nil {
		return nil, err
	}

	return value[:n], nil
}

// setXattr sets an extended attribute of the directory.
func (d dir) setXattr(name string, value []byte) error {
	return d.do("setxattr", name, func() error { return unix.Fsetxattr(int(d.Fd()), name, value, 0) })
}

// do calls f, retries on EINTR (the Go runtime sends signals), and wraps other errors in an os.PathError.
func (d dir) do(op, name string, f func() error) error {
	for {
		err := f()
		if errors.Is(err, unix.EINTR) {
			continue
		}

		if err != nil {
			return &os.PathError{Op: op, Path: d.Name() + "/" + name, Err: err}
		}

		return nil
	}
}
