package upgrade

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"antler/image/slots"
	"antler/image/verity"
)

// Image describes the upgrade stream, which contains the root file system, the kernel and the initrd, in that order.
type Image struct {
	// Arguments is the kernel command line, including the root hash.
	Arguments                        string
	RootSize, KernelSize, InitrdSize int64
	KernelSHA256, InitrdSHA256       []byte
}

// Steps reported to a Progress function.
const (
	Writing   = "writing"
	Verifying = "verifying"
)

// Progress receives the progress of a step, in bytes.
type Progress func(step string, done, total int64)

// ErrRefused marks errors that are caused by the request rather than by the boot device. Nothing has been written.
var ErrRefused = errors.New("nothing was changed")

func refused(format string, args ...any) error {
	return fmt.Errorf("%w: %w", fmt.Errorf(format, args...), ErrRefused)
}

// maxKernelSize is the space, in bytes, that the boot loader has for the kernel. The initrd may use a quarter of that.
const maxKernelSize = 64 << 20

// validate checks the description and returns the root hash from the kernel arguments.
func (s Image) validate() (verity.Root, error) {
	_, err := slots.ParseEntry(slots.Entry(s.Arguments))
	if err != nil {
		return verity.Root{}, refused("invalid image: %w", err)
	}

	root, err := verity.Parse(s.Arguments)
	if err != nil {
		return verity.Root{}, refused("invalid image: %w", err)
	}

	if s.RootSize != root.Size() {
		return verity.Root{}, refused("invalid image: the root file system has %d bytes, but its hash covers %d", s.RootSize, root.Size())
	}

	if s.KernelSize <= 0 || s.KernelSize > maxKernelSize || s.InitrdSize <= 0 || s.InitrdSize > maxKernelSize/4 {
		return verity.Root{}, refused("invalid image: the kernel (%d bytes) or the initrd (%d bytes) is empty or too large for the boot loader", s.KernelSize, s.InitrdSize)
	}

	return root, nil
}

// describeBoard names the hardware that an image is built for, and the image's file name.
func describeBoard(board string) string {
	if board == "" {
		return "generic boards (antler-VERSION-arm64.img.xz)"
	}

	return "board " + board + " (antler-VERSION-arm64-" + board + ".img.xz)"
}

func (s Image) total() int64 { return s.RootSize + s.KernelSize + s.InitrdSize }

// ReadState returns the state that the boot loader will read at the next boot.
func ReadState(device BootDevice) (slots.State, error) {
	var state slots.State

	err := device.Read(slots.StateFile, func(r io.Reader) error {
		data, err := io.ReadAll(io.LimitReader(r, slots.StateSize))
		state = slots.ParseState(data)

		return err
	})
	if err != nil {
		return slots.State{}, fmt.Errorf("read %s from the boot partition: %w", slots.StateFile, err)
	}

	return state, nil
}

// Write writes the image from data to the inactive slot and returns that slot. Whether or not it succeeds, the node
// keeps booting the running slot; see ScheduleTrial.
func Write(ctx context.Context, device BootDevice, boot slots.BootInfo, image Image, data io.Reader, progress Progress) (string, error) {
	root, err := image.validate()
	if err != nil {
		return "", err
	}

	if board := slots.ParseBootInfo(image.Arguments).Board; board != boot.Board {
		return "", refused("the new image is for %s, but this node runs the image for %s: upgrade with the matching image", describeBoard(board), describeBoard(boot.Board))
	}

	state, err := ReadState(device)
	if err != nil {
		return "", err
	}

	if boot.Trial && state.Slot != boot.Slot {
		return "", refused("a trial boot is in progress: wait for it to finish, or reboot the node")
	}

	job := job{ctx: ctx, device: device, slot: slots.Other(boot.Slot), image: image, data: data, progress: progress}

	return job.slot, job.run(state, boot.Slot, root)
}

// job writes one image to a slot.
type job struct {
	ctx      context.Context
	device   BootDevice
	slot     string
	image    Image
	data     io.Reader
	progress Progress
	done     int64
}

// run performs steps 1 to 5 of the package documentation.
func (j *job) run(state slots.State, running string, root verity.Root) error {
	// If the default slot is damaged, the boot loader has fallen back to the other one. Make the running slot the
	// default.
	keep := slots.State{Slot: running}
	if state != keep {
		err := j.device.Overwrite(slots.StateFile, keep.Bytes())
		if err != nil {
			return j.failed("make the running slot the default", err)
		}
	}

	// Remove the entry first, which makes the following steps safe.
	for _, name := range []string{slots.EntryFile, slots.Kernel, slots.Initrd} {
		err := j.device.Remove(j.file(name))
		if err != nil {
			return j.failed("remove the old boot files", err)
		}
	}

	err := j.writeRoot(root)
	if err != nil {
		return j.failed("write the root file system", err)
	}

	err = j.writeFile(slots.Kernel, j.image.KernelSize, j.image.KernelSHA256)
	if err != nil {
		return j.failed("write the kernel", err)
	}

	err = j.writeFile(slots.Initrd, j.image.InitrdSize, j.image.InitrdSHA256)
	if err != nil {
		return j.failed("write the initrd", err)
	}

	err = j.device.Write(j.file(slots.EntryFile), bytes.NewReader(slots.Entry(j.image.Arguments)))
	if err != nil {
		return j.failed("write the boot entry", err)
	}

	return nil
}

// ScheduleTrial makes the next boot, and only that one, use the slot that Write has filled.
func ScheduleTrial(device BootDevice, running string) error {
	slot := slots.Other(running)

	err := device.Overwrite(slots.StateFile, slots.State{Slot: running, Try: slot}.Bytes())
	if err != nil {
		return failed(slot, "schedule the trial boot", err)
	}

	return nil
}

func (j *job) failed(step string, err error) error { return failed(j.slot, step, err) }

func failed(slot, step string, err error) error {
	return fmt.Errorf("slot %s: %s: %w (this node keeps its current image; retry the upgrade)", slot, step, err)
}

func (j *job) file(name string) string { return j.slot + "/" + name }

const (
	// bufferSize is the size of each read and write.
	bufferSize = 1 << 20
	// flushEvery bounds the dirty data queued for a slow device, which would delay the node's other writes.
	flushEvery = 16 << 20
)

func (j *job) writeRoot(want verity.Root) error {
	root, err := j.device.OpenRoot(j.slot)
	if err != nil {
		return err
	}
	defer root.Close()

	capacity, err := root.Size()
	if err != nil {
		return err
	}

	if capacity < j.image.RootSize {
		return fmt.Errorf("the slot holds %d MiB, but the image needs %d MiB: reflash the boot device", capacity>>20, j.image.RootSize>>20)
	}

	buffer := make([]byte, bufferSize)

	for at := int64(0); at < j.image.RootSize; {
		n, err := j.read(buffer[:min(bufferSize, j.image.RootSize-at)])
		if err != nil {
			return err
		}

		_, err = root.WriteAt(buffer[:n], at)
		if err != nil {
			return err
		}

		at += int64(n)

		if at%flushEvery == 0 || at == j.image.RootSize {
			err = root.Flush()
			if err != nil {
				return err
			}
		}

		j.progress(Writing, j.done, j.image.total())
	}

	return j.verifyRoot(root, want)
}

// read fills buffer from the upgrade stream.
func (j *job) read(buffer []byte) (int, error) {
	n, err := io.ReadFull(j.data, buffer)
	j.done += int64(n)

	if err != nil {
		return n, fmt.Errorf("the image is truncated after %d of %d bytes: %w", j.done, j.image.total(), err)
	}

	return n, j.ctx.Err()
}

func (j *job) verifyRoot(root Root, want verity.Root) error {
	from := &verifyReader{r: io.NewSectionReader(root, 0, j.image.RootSize), job: j}

	err := verity.Check(bufio.NewReaderSize(from, bufferSize), want)
	if err != nil {
		return fmt.Errorf("read back: %w: the image was corrupted in transit, or the boot device is faulty", err)
	}

	return nil
}

// verifyReader reports progress while the root file system is read back.
type verifyReader struct {
	r    io.Reader
	job  *job
	done int64
}

// Read implements io.Reader.
func (c *verifyReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.done += int64(n)
	c.job.progress(Verifying, c.done, c.job.image.RootSize)

	if err == nil {
		err = c.job.ctx.Err()
	}

	return n, err
}

func (j *job) writeFile(name string, size int64, sum []byte) error {
	err := j.device.Write(j.file(name), &exactReader{job: j, left: size})
	if err != nil {
		return err
	}

	hash := sha256.New()

	err = j.device.Read(j.file(name), func(r io.Reader) error {
		_, err := io.Copy(hash, r)

		return err
	})
	if err != nil {
		return fmt.Errorf("read back: %w", err)
	}

	if !bytes.Equal(hash.Sum(nil), sum) {
		return errors.New("read back: checksum mismatch: the image was corrupted in transit, or the boot device is faulty")
	}

	return nil
}

// exactReader reads a fixed number of bytes from the upgrade stream, and fails if the stream is shorter.
type exactReader struct {
	job  *job
	left int64
}

// Read implements io.Reader.
func (e *exactReader) Read(p []byte) (int, error) {
	if e.left == 0 {
		return 0, io.EOF
	}

	n, err := e.job.read(p[:min(int64(len(p)), e.left)])
	e.left -= int64(n)
	e.job.progress(Writing, e.job.done, e.job.image.total())

	return n, err
}
