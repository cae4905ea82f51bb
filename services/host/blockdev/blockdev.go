// Package blockdev inspects and zeroes block devices.
package blockdev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Host accesses the block devices of this machine.
type Host struct {
	// Taken describes another owner of the device, such as "is Talos's system disk", or returns "" if there is none.
	// It covers ownership that cannot be detected on the device itself, and may be nil.
	Taken func(path string) string
}

// TakenError reports that a device belongs to something else on this machine. By is the result of Host.Taken.
type TakenError struct{ By string }

func (e *TakenError) Error() string { return "the device " + e.By }

// Size returns the device's size in bytes. The error is fs.ErrNotExist if the device is missing, EBUSY if it is in
// use, and a *TakenError if it belongs to something else.
func (d Host) Size(path string) (int64, error) {
	if d.Taken != nil {
		if by := d.Taken(path); by != "" {
			return 0, &TakenError{by}
		}
	}

	// O_EXCL without O_CREAT fails on a block device that is claimed by a mount, swap, device mapper, MD or DRBD.
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_EXCL, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return 0, err
	}

	if info.Mode()&os.ModeDevice == 0 || info.Mode()&os.ModeCharDevice != 0 {
		return 0, errors.New("not a block device")
	}

	return file.Seek(0, io.SeekEnd)
}

// Blank reports whether the device's first and last mebibyte are all zero.
func (Host) Blank(path string) (bool, error) {
	file, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer file.Close()

	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}

	return blankEnds(file, size)
}

const mebibyte = 1 << 20

// blankEnds reports whether the first and last mebibyte are all zero.
func blankEnds(device io.ReaderAt, size int64) (bool, error) {
	buffer := make([]byte, mebibyte)

	for _, offset := range []int64{0, max(0, size-mebibyte)} {
		n, err := device.ReadAt(buffer, offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return false, err
		}

		for _, b := range buffer[:n] {
			if b != 0 {
				return false, nil
			}
		}
	}

	return true, nil
}

// zeroStep is the number of bytes that zeroWhereNeeded reads and zeroes at a time.
const zeroStep = 4 << 20

// Zero makes the whole device read as zeros, and syncs it.
func (Host) Zero(ctx context.Context, path string) error {
	file, err := os.OpenFile(path, os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}

	if supportsWriteZeroes(file) {
		return errors.Join(zeroAll(ctx, file, size), file.Sync())
	}

	err = zeroWhereNeeded(ctx, file, size, func(offset, length int64) error { return zeroOut(file, offset, length) })
	if err != nil {
		return err
	}

	return file.Sync()
}

// supportsWriteZeroes reports whether the device has a write-zeroes command. That is the fastest method, and makes
// reading first unnecessary.
func supportsWriteZeroes(file *os.File) bool {
	info, err := file.Stat()
	if err != nil {
		return false
	}

	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}

	// The queue attributes of a partition are in its parent's directory.
	device := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Rdev), unix.Minor(stat.Rdev))

	for _, queue := range []string{device + "/queue", device + "/../queue"} {
		content, err := os.ReadFile(queue + "/write_zeroes_max_bytes")
		if err == nil {
			return string(bytes.TrimSpace(content)) != "0"
		}
	}

	return false
}

// zeroSpan is the number of bytes that zeroAll zeroes at a time.
const zeroSpan = 256 << 20

func zeroAll(ctx context.Context, file *os.File, size int64) error {
	for offset := int64(0); offset < size; offset += zeroSpan {
		if ctx.Err() != nil {
			return ctx.Err()
		}

		err := zeroOut(file, offset, min(zeroSpan, size-offset))
		if err != nil {
			return fmt.Errorf("at %d MiB of %d: %w", offset>>20, size>>20, err)
		}
	}

	return nil
}

// zeroWhereNeeded skips ranges that already read as zeros, which on a new disk is all of them. Reading is faster than
// writing, and causes no wear.
func zeroWhereNeeded(ctx context.Context, device io.ReaderAt, size int64, zero func(offset, length int64) error) error {
	zeros, content := make([]byte, zeroStep), make([]byte, zeroStep)

	for offset := int64(0); offset < size; offset += zeroStep {
		if ctx.Err() != nil {
			return ctx.Err()
		}

		length := min(zeroStep, size-offset)

		n, err := device.ReadAt(content[:length], offset)
		if err == nil && bytes.Equal(content[:n], zeros[:length]) {
			continue
		}

		// An unreadable range is zeroed too: the write either succeeds or reports the error.
		err = zero(offset, length)
		if err != nil {
			return fmt.Errorf("at %d MiB of %d: %w", offset>>20, size>>20, err)
		}
	}

	return nil
}

// zeroOut makes the kernel zero a range. It discards the range if the device guarantees zeros afterwards, and writes
// zeros otherwise.
func zeroOut(file *os.File, offset, length int64) error {
	span := [2]uint64{uint64(offset), uint64(length)}

	_, _, errno := unix.Syscall(unix.SYS_IOCTL, file.Fd(), unix.BLKZEROOUT, uintptr(unsafe.Pointer(&span)))
	if errno != 0 {
		return os.NewSyscallError("BLKZEROOUT", errno)
	}

	return nil
}
