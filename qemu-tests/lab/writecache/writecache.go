// Package writecache gives a disk image a volatile write cache, like that of a real disk: a power cut may lose any
// write that was not flushed.
package writecache

import (
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// BlockSize is the size in bytes of the disk's atomic writes.
const BlockSize = 4096

// Disk is a disk image with a write cache. It is not safe for concurrent use.
type Disk struct {
	file *os.File
	size int64
	// blocks holds the unflushed blocks, by block number.
	blocks map[int64][]byte
	// sealed is set once nothing more reaches the image.
	sealed bool
}

// Open opens the disk image at path, with an empty cache.
func Open(path string) (*Disk, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}

	info, err := file.Stat()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}

	return &Disk{file: file, size: info.Size(), blocks: map[int64][]byte{}}, nil
}

// Size returns the disk's size in bytes.
func (d *Disk) Size() int64 { return d.size }

// Close drops the cache.
func (d *Disk) Close() error { return d.file.Close() }

// IgnoreFlushes keeps all writes from now on in the cache, flushed or not.
func (d *Disk) IgnoreFlushes() { d.sealed = true }

// PowerCut writes back a random half of the cached blocks. The image does not change afterwards.
func (d *Disk) PowerCut(random *rand.Rand) error {
	var err error

	for _, number := range slices.Sorted(maps.Keys(d.blocks)) {
		if random.IntN(2) == 0 {
			err = errors.Join(err, d.writeBack(number))
		}
	}

	d.sealed = true

	return err
}

// Read fills data from the offset.
func (d *Disk) Read(data []byte, at int64) error {
	_, err := d.file.ReadAt(data, at)

	forEachBlock(at, int64(len(data)), func(number, in, from, to int64) {
		if block := d.blocks[number]; block != nil {
			copy(data[from:to], block[in:])
		}
	})

	return err
}

// Write writes data to the cache.
func (d *Disk) Write(data []byte, at int64) error {
	var failed error

	forEachBlock(at, int64(len(data)), func(number, in, from, to int64) {
		block := d.blocks[number]
		if block == nil {
			block = make([]byte, BlockSize)

			if to-from < BlockSize {
				_, err := d.file.ReadAt(block, number*BlockSize)
				failed = errors.Join(failed, err)
			}

			d.blocks[number] = block
		}

		copy(block[in:], data[from:to])
	})

	return failed
}

// Flush writes back all cached blocks.
func (d *Disk) Flush() error {
	if d.sealed {
		return nil
	}

	for number := range d.blocks {
		if err := d.writeBack(number); err != nil {
			return err
		}
	}

	return nil
}

// FlushRange writes back the cached blocks of the range.
func (d *Disk) FlushRange(at, length int64) error {
	var failed error

	forEachBlock(at, length, func(number, _, _, _ int64) { failed = errors.Join(failed, d.writeBack(number)) })

	return failed
}

// Zero zeroes the range durably, bypassing the cache.
func (d *Disk) Zero(at, length int64) error {
	if d.sealed {
		return d.Write(make([]byte, length), at)
	}

	if err := d.FlushRange(at, length); err != nil {
		return err
	}

	return unix.Fallocate(int(d.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, length)
}

func (d *Disk) writeBack(number int64) error {
	block := d.blocks[number]
	if block == nil || d.sealed {
		return nil
	}

	delete(d.blocks, number)

	_, err := d.file.WriteAt(block, number*BlockSize)

	return err
}

// forEachBlock calls block for every block that the range touches, with the offset in that block and the corresponding
// part of the range.
func forEachBlock(at, length int64, block func(number, in, from, to int64)) {
	for from := int64(0); from < length; {
		in := (at + from) % BlockSize
		to := min(length, from+BlockSize-in)
		block((at+from)/BlockSize, in, from, to)
		from = to
	}
}
