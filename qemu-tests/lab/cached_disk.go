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

	"antler/qemu-tests/lab/writecache"
)

// cachedDisk is a disk with a volatile write cache. QEMU's own disks keep every write, flushed or not.
//
// QEMU connects to it as a network block device (NBD,
// https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md), with the simpler oldstyle negotiation.
type cachedDisk struct {
	listener net.Listener
	random   *rand.Rand
	// flushTime is the duration of a flush, in nanoseconds.
	flushTime *atomic.Int64

	mu    sync.Mutex
	cache *writecache.Disk
}

// slowFlushes has nothing to do, because the cached disks read Machine.flushTime.
func (*emulated) slowFlushes(time.Duration) error { return nil }

// openCached serves the disk image at path on a Unix socket.
func openCached(path, socket string, random *rand.Rand, flushTime *atomic.Int64) (*cachedDisk, error) {
	cache, err := writecache.Open(path)
	if err != nil {
		return nil, err
	}

	_ = os.Remove(socket)

	listener, err := net.Listen("unix", socket)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("serve the disk %s: %w", path, err), cache.Close())
	}

	d := &cachedDisk{listener: listener, random: random, flushTime: flushTime, cache: cache}
	go d.accept()

	return d, nil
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

	return errors.Join(d.listener.Close(), d.cache.PowerCut(d.random), d.cache.Close())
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
	binary.BigEndian.PutUint64(greeting[16:], uint64(d.cache.Size()))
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
		return d.cache.Read(data, request.At)
	case nbdWrite:
		err := d.cache.Write(data, request.At)
		if err != nil || request.Flags&nbdFUA == 0 {
			return err
		}

		return d.cache.FlushRange(request.At, int64(request.Length))
	case nbdFlush:
		return d.cache.Flush()
	case nbdTrim, nbdZeros:
		return d.cache.Zero(request.At, int64(request.Length))
	}

	return errors.ErrUnsupported
}
