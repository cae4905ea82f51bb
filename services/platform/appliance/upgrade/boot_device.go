package upgrade

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/services/platform/appliance/bootconfig"
)

// BootDevice is the disk that an upgrade writes to. Every change is durable when the call returns.
type BootDevice interface {
	// Read reads a file on the boot partition. It returns fs.ErrNotExist if the file is missing.
	Read(name string, into func(io.Reader) error) error
	// Write creates or truncates a file on the boot partition and fills it.
	Write(name string, from io.Reader) error
	// Overwrite atomically overwrites a small file in place.
	Overwrite(name string, content []byte) error
	// Remove removes a file from the boot partition, if it exists.
	Remove(name string) error
	// OpenRoot opens a slot's root partition. It fails if the partition is in use.
	OpenRoot(slot string) (Root, error)
}

// Root is a slot's root partition.
type Root interface {
	io.WriterAt
	io.ReaderAt
	io.Closer
	// Size returns the size in bytes.
	Size() (int64, error)
	// Flush syncs the partition and drops its page cache, so that later reads come from the device.
	Flush() error
}

// HostBootDevice is the device from which the node booted.
type HostBootDevice struct {
	// WithBootPartition mounts the boot partition, writable if requested, calls do with the mount point, and unmounts
	// it.
	WithBootPartition func(writable bool, do func(dir string) error) error
	// Device returns the path of a slot's root partition.
	Device func(slot string) string
}

// NewHostBootDevice returns the boot device whose partitions image/init has symlinked in the directory run.
func NewHostBootDevice(run string) HostBootDevice {
	return HostBootDevice{
		WithBootPartition: func(writable bool, do func(dir string) error) error {
			return bootconfig.Mount(filepath.Join(run, "boot-partition"), filepath.Join(run, "boot-upgrade"), func(p bootconfig.Partition) error {
				if writable {
					err := p.MakeWritable()
					if err != nil {
						return err
					}
				}

				return do(p.Dir())
			})
		},
		Device: func(slot string) string { return filepath.Join(run, "slot-"+slot) },
	}
}

// Read implements BootDevice. It never reads cached data from an earlier write, because the partition is unmounted
// between calls.
func (d HostBootDevice) Read(name string, into func(io.Reader) error) error {
	return d.WithBootPartition(false, func(dir string) error {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		defer f.Close()

		return into(f)
	})
}

// Write implements BootDevice.
func (d HostBootDevice) Write(name string, from io.Reader) error {
	return d.WithBootPartition(true, func(dir string) error {
		path := filepath.Join(dir, name)

		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err != nil {
			return err
		}

		f, err := os.Create(path)
		if err != nil {
			return err
		}
		defer f.Close()

		_, err = io.CopyBuffer(struct{ io.Writer }{f}, from, make([]byte, bufferSize))
		if err != nil {
			return err
		}

		return errors.Join(f.Sync(), syncFS(dir))
	})
}

// Overwrite implements BootDevice. The size must not change, so the file keeps its blocks, and a one-sector file takes
// a single write.
func (d HostBootDevice) Overwrite(name string, content []byte) error {
	missing := false

	err := d.WithBootPartition(true, func(dir string) error {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
		if err != nil {
			missing = errors.Is(err, fs.ErrNotExist)

			return err
		}
		defer f.Close()

		info, err := f.Stat()
		if err != nil {
			return err
		}

		if info.Size() != int64(len(content)) {
			return fmt.Errorf("%s has %d bytes, expected %d: the file was edited; reflash the boot device", name, info.Size(), len(content))
		}

		_, err = f.WriteAt(content, 0)

		return errors.Join(err, f.Sync())
	})
	if missing {
		return fmt.Errorf("%s is missing from the boot partition: reflash the boot device", name)
	}

	return err
}

// Remove implements BootDevice.
func (d HostBootDevice) Remove(name string) error {
	return d.WithBootPartition(true, func(dir string) error {
		err := os.Remove(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}

		return syncFS(dir)
	})
}

// syncFS syncs the whole file system that contains dir.
func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()

	return unix.Syncfs(int(f.Fd()))
}

// OpenRoot implements BootDevice.
func (d HostBootDevice) OpenRoot(slot string) (Root, error) {
	// The kernel rejects O_EXCL on a partition that is in use, so even a bug cannot overwrite the running image.
	f, err := os.OpenFile(d.Device(slot), os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return nil, err
	}

	return partition{f}, nil
}

type partition struct{ *os.File }

// Size implements Root.
func (p partition) Size() (int64, error) { return p.Seek(0, io.SeekEnd) }

// Flush implements Root.
func (p partition) Flush() error {
	err := p.Sync()
	// Best effort: if the cache cannot be dropped, the read-back check is only weaker.
	_ = unix.IoctlSetInt(int(p.Fd()), unix.BLKFLSBUF, 0)
	_ = unix.Fadvise(int(p.Fd()), 0, 0, unix.FADV_DONTNEED)

	return err
}
