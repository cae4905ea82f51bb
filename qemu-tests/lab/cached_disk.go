package lab

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// cachedDisk is a disk with a volatile write cache, like a real one: a power cut may lose any write that was not
// flushed. The loss is random for each block of 4 KiB. QEMU's own disks keep every write, flushed or not.
//
// QEMU connects to it as a network block device (NBD,
// https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md), with the simpler oldstyle negotiation.
type cachedDisk struct {
	file     *os.File
	size     int64
	listener net.Listener
	random   *rand.Rand
	// flushTime is the duration of a flush, in nanoseconds.
	flushTime *atomic.Int64

	mu sync.Mutex
	// cache holds the unflushed blocks, by block number.
	cache map[int64][]byte
}

// cacheBlock is the size in bytes of the disk's atomic writes.
const cacheBlock = 4096

// SlowFlushes sets the duration of each flush and each write-through request on the machine's cached disks, to emulate
// a slow SD card. Later requests queue behind them.
func (m *Machine) SlowFlushes(each time.Duration) { m.flushTime.Store(int64(each)) }

// openCached serves the disk image at path on a Unix socket.
func openCached(path, socket string, random *rand.Rand, flushTime *atomic.Int64) (*cachedDisk, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}

	info, err := file.Stat()
	if err == nil {
		_ = os.Remove(socket)

		d := &cachedDisk{file: file, size: info.Size(), random: random, flushTime: flushTime, cache: map[int64][]byte{}}

		d.listener, err = net.Listen("unix", socket)
		if err == nil {
			go d.accept()

			return d, nil
		}
	}

	return nil, errors.Join(fmt.Errorf("serve the disk %s: %w", path, err), file.Close())
}

// accept serves every connection, because QEMU connects a second time for a snapshot.
func (d *cachedDisk) accept() {
	for {
		conn, err := d.listener.Accept()
		if err != nil {
			return
		}

		go func() {
			defer conn.Close()

			_ = d.serve(conn)
		}()
	}
}

// powerCut writes back a random half of the cached blocks, drops the others, and closes the disk.
func (d *cachedDisk) powerCut() error {
	d.mu.Lock()
	defer d.mu.Unlock()

	err := d.listener.Close()

	for number := range d.cache {
		if d.random.IntN(2) == 0 {
			delete(d.cache, number)
		}
	}

	return errors.Join(err, d.flush(), d.file.Close())
}

// The greeting consists of NBDMAGIC, the oldstyle magic, the size, the flags and reserved bytes.
const (
	nbdGreeting = "NBDMAGIC\x00\x00\x42\x02\x81\x86\x12\x53"
	nbdReserved = 124
	// NBD_FLAG_HAS_FLAGS, SEND_FLUSH, SEND_FUA, SEND_TRIM and SEND_WRITE_ZEROES.
	nbdFlags = 1 | 1<<2 | 1<<3 | 1<<5 | 1<<6

	nbdRequestMagic, nbdReplyMagic = 0x25609513, 0x67446698
)

// Request types, and the flag of a write-through (FUA) request.
const (
	nbdRead = iota
	nbdWrite
	nbdDisconnect
	nbdFlush
	nbdTrim
	_
	nbdZeros

	nbdFUA = 1
)

// nbdRequest is a request header in its wire format.
type nbdRequest struct {
	Magic       uint32
	Flags, Type uint16
	Handle      uint64
	At          int64
	Length      uint32
}

func (d *cachedDisk) serve(conn net.Conn) error {
	greeting := append([]byte(nbdGreeting), make([]byte, 8+4+nbdReserved)...)
	binary.BigEndian.PutUint64(greeting[16:], uint64(d.size))
	binary.BigEndian.PutUint32(greeting[24:], nbdFlags)

	_, err := conn.Write(greeting)

	for err == nil {
		var request nbdRequest

		err = binary.Read(conn, binary.BigEndian, &request)
		if err != nil || request.Magic != nbdRequestMagic || request.Type == nbdDisconnect {
			return err
		}

		var data []byte

		if request.Type == nbdWrite || request.Type == nbdRead {
			data = make([]byte, request.Length)
		}

		if request.Type == nbdWrite {
			_, err = io.ReadFull(conn, data)
			if err != nil {
				return err
			}
		}

		if request.Type == nbdFlush || request.Flags&nbdFUA != 0 {
			time.Sleep(time.Duration(d.flushTime.Load()))
		}

		reply := binary.BigEndian.AppendUint32(nil, nbdReplyMagic)

		if d.handle(request, data) != nil {
			reply = binary.BigEndian.AppendUint32(reply, uint32(unix.EIO))
		} else {
			reply = binary.BigEndian.AppendUint32(reply, 0)
		}

		reply = binary.BigEndian.AppendUint64(reply, request.Handle)

		if request.Type == nbdRead {
			reply = append(reply, data...)
		}

		_, err = conn.Write(reply)
	}

	return err
}

// handle executes a request. data is the payload of a write, or the buffer of a read.
func (d *cachedDisk) handle(request nbdRequest, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()

	switch request.Type {
	case nbdRead:
		return d.read(data, request.At)
	case nbdWrite:
		err := d.write(data, request.At)
		if err != nil || request.Flags&nbdFUA == 0 {
			return err
		}

		return d.flushRange(request.At, int64(request.Length))
	case nbdFlush:
		return d.flush()
	case nbdTrim, nbdZeros:
		return d.zero(request.At, int64(request.Length))
	}

	return errors.ErrUnsupported
}

func (d *cachedDisk) read(data []byte, at int64) error {
	_, err := d.file.ReadAt(data, at)

	d.forEachBlock(at, int64(len(data)), func(number, in, from, to int64) {
		if block := d.cache[number]; block != nil {
			copy(data[from:to], block[in:])
		}
	})

	return err
}

// forEachBlock calls block for every block that the range touches, with the offset in that block and the corresponding
// part of the range.
func (*cachedDisk) forEachBlock(at, length int64, block func(number, in, from, to int64)) {
	for from := int64(0); from < length; {
		in := (at + from) % cacheBlock
		to := min(length, from+cacheBlock-in)
		block((at+from)/cacheBlock, in, from, to)
		from = to
	}
}

func (d *cachedDisk) write(data []byte, at int64) error {
	var failed error

	d.forEachBlock(at, int64(len(data)), func(number, in, from, to int64) {
		block := d.cache[number]
		if block == nil {
			block = make([]byte, cacheBlock)

			if to-from < cacheBlock {
				_, err := d.file.ReadAt(block, number*cacheBlock)
				failed = errors.Join(failed, err)
			}

			d.cache[number] = block
		}

		copy(block[in:], data[from:to])
	})

	return failed
}

// flushRange writes back the cached blocks of the range.
func (d *cachedDisk) flushRange(at, length int64) error {
	var failed error

	d.forEachBlock(at, length, func(number, _, _, _ int64) {
		if block := d.cache[number]; block != nil {
			_, err := d.file.WriteAt(block, number*cacheBlock)
			failed = errors.Join(failed, err)

			delete(d.cache, number)
		}
	})

	return failed
}

// flush writes back all cached blocks.
func (d *cachedDisk) flush() error {
	for number, block := range d.cache {
		_, err := d.file.WriteAt(block, number*cacheBlock)
		if err != nil {
			return err
		}

		delete(d.cache, number)
	}

	return nil
}

// zero zeroes the range durably, bypassing the cache.
func (d *cachedDisk) zero(at, length int64) error {
	err := d.flushRange(at, length)
	if err != nil {
		return err
	}

	return unix.Fallocate(int(d.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, length)
}
