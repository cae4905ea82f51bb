package flash

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"antler/api/config"
)

// Options configures Write.
type Options struct {
	// Image is the path of the image, either raw or compressed (.img.xz).
	Image string
	// Config is the path of the node configuration. If it is empty, the operator copies antler.yaml to the boot
	// partition later.
	Config string
	// Target is a disk, or a file to create.
	Target string
	// Size is the size of a file target in bytes. With 0, an existing file keeps its size, and a new one gets the
	// image's.
	Size int64
	// Erase allows overwriting existing data on the target.
	Erase bool
	// Now is the time at which the configuration's certificates must be valid.
	Now time.Time
	// Progress reports the progress of each step, in bytes.
	Progress func(step string, done, total int64)
}

// Steps reported to Progress.
const (
	Writing   = "writing"
	Verifying = "verifying"
)

// Result describes a completed write.
type Result struct {
	// Node is the node name in the configuration, or "" without a configuration.
	Node string
	// Bytes is the size of the image.
	Bytes int64
}

// Write validates the inputs and the target, writes the image, and verifies it.
func Write(ctx context.Context, options Options) (Result, error) { return write(ctx, "/", options) }

func write(ctx context.Context, root string, o Options) (Result, error) {
	raw, node, err := readConfig(o.Config, o.Now)
	if err != nil {
		return Result{}, err
	}

	img, err := openImage(o.Image)
	if err != nil {
		return Result{}, err
	}
	defer func() { _ = img.close() }()

	err = checkNotAnInput(o.Target, o.Image, o.Config)
	if err != nil {
		return Result{}, err
	}

	to, err := inspect(root, o.Target, img.size, o.Size, o.Erase)
	if err != nil {
		return Result{}, err
	}

	scratch, remove, err := newScratch()
	if err != nil {
		return Result{}, err
	}
	defer remove()

	from, err := img.reader(raw, scratch)
	if err != nil {
		return Result{}, err
	}

	job := job{ctx: ctx, target: to, total: img.size, progress: o.Progress}

	return Result{Node: node, Bytes: img.size}, job.run(from)
}

// readConfig reads a node's configuration and validates it as the node will.
func readConfig(path string, now time.Time) (raw []byte, node string, err error) {
	if path == "" {
		return nil, "", nil
	}

	cfg, raw, err := config.LoadForImage(path, now)
	if err != nil {
		return nil, "", err
	}

	return raw, cfg.Node.Name, nil
}

// job is one write of an image to a target.
type job struct {
	ctx      context.Context
	target   *target
	total    int64
	progress func(step string, done, total int64)
}

func (j job) run(from io.Reader) error {
	flags := os.O_RDWR
	if j.target.disk {
		// With O_EXCL, the open fails if the disk has come into use since it was inspected.
		flags |= os.O_EXCL
	} else {
		flags |= os.O_CREATE | os.O_TRUNC
	}

	f, err := os.OpenFile(j.target.path, flags, 0o600)
	if errors.Is(err, syscall.EBUSY) {
		return fmt.Errorf("%s is in use: check that it is the right disk, then unmount it", j.target.path)
	}

	if err != nil {
		return fmt.Errorf("open %s for writing: %w", j.target.path, err)
	}
	defer f.Close()

	sum, err := j.write(f, from)
	if err != nil {
		return fmt.Errorf("write to %s: %w: the target is not bootable; flash it again", j.target.path, err)
	}

	return j.verify(f, sum)
}

const block = 4 << 20

// write copies the image and returns the checksum of the source data. It skips zero blocks in a new file, which is
// sparse.
func (j job) write(f *os.File, from io.Reader) ([]byte, error) {
	sum, buffer := sha256.New(), make([]byte, block)

	for at := int64(0); at < j.total; {
		if err := j.ctx.Err(); err != nil {
			return nil, err
		}

		n, err := io.ReadFull(from, buffer[:min(block, j.total-at)])
		if err != nil {
			return nil, fmt.Errorf("read the image: %w", err)
		}

		sum.Write(buffer[:n])

		if j.target.disk || !allZero(buffer[:n]) {
			_, err = f.WriteAt(buffer[:n], at)
			if err != nil {
				return nil, err
			}
		}

		at += int64(n)
		j.progress(Writing, at, j.total)
	}

	if !j.target.disk {
		if err := f.Truncate(j.target.size); err != nil {
			return nil, err
		}
	}

	// Writes are not durable until the sync returns.
	return sum.Sum(nil), f.Sync()
}

// verify reads the data back from the device, bypassing the page cache, and compares the checksum.
func (j job) verify(f *os.File, want []byte) error {
	dropCaches(f, j.target.disk)

	sum, buffer := sha256.New(), make([]byte, block)

	for at := int64(0); at < j.total; {
		if err := j.ctx.Err(); err != nil {
			return fmt.Errorf("read %s back: %w", j.target.path, err)
		}

		n, err := f.ReadAt(buffer[:min(block, j.total-at)], at)
		if err != nil {
			return fmt.Errorf("read %s back: %w: the card is damaged", j.target.path, err)
		}

		sum.Write(buffer[:n])
		at += int64(n)
		j.progress(Verifying, at, j.total)
	}

	if !bytes.Equal(sum.Sum(nil), want) {
		return fmt.Errorf("verify %s: the data read back differs from the data written: the card is damaged, or smaller than it reports", j.target.path)
	}

	return nil
}

// allZero reports whether b is all zeros. Comparing b with itself at an offset of one byte runs at memory speed.
func allZero(b []byte) bool { return len(b) == 0 || b[0] == 0 && bytes.Equal(b[1:], b[:len(b)-1]) }
