package main

import (
	"context"
	"math/rand/v2"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
	"antler/qemu-tests/lab/writecache"
)

// faultyDisk is the backing file of a loop device. It has a volatile write cache, and can stall, fail and be slow.
type faultyDisk struct {
	fs.Inode

	path   string
	random *rand.Rand

	mu sync.Mutex
	// changed signals a change of stalled or off.
	changed *sync.Cond
	cache   *writecache.Disk
	off     bool
	// The faults outlast a reset of the machine.
	stalled, brokenReads, brokenWrites, lying bool
	flushTime                                 time.Duration
}

var _ interface {
	fs.NodeOpener
	fs.NodeGetattrer
	fs.NodeReader
	fs.NodeWriter
	fs.NodeFsyncer
	fs.NodeAllocater
} = (*faultyDisk)(nil)

func newFaultyDisk(path string, flushTime time.Duration, random *rand.Rand) *faultyDisk {
	d := &faultyDisk{path: path, flushTime: flushTime, random: random, off: true}
	d.changed = sync.NewCond(&d.mu)

	return d
}

func (d *faultyDisk) powerOn() error {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.cache != nil {
		_ = d.cache.Close()
	}

	cache, err := writecache.Open(d.path)
	if err != nil {
		return err
	}

	d.cache, d.off = cache, false

	if d.lying {
		d.cache.IgnoreFlushes()
	}

	return nil
}

// powerCut fixes the disk's content. It goes on accepting requests, so that the kernel can release the file system.
func (d *faultyDisk) powerCut() error {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.off {
		return nil
	}

	d.off = true
	d.changed.Broadcast()

	return d.cache.PowerCut(d.random)
}

func (d *faultyDisk) inject(request native.Request) {
	d.mu.Lock()
	defer d.mu.Unlock()

	switch request.Op {
	case native.OpStall:
		d.stalled = request.On
		d.changed.Broadcast()
	case native.OpBreakReads:
		d.brokenReads = true
	case native.OpBreakWrites:
		d.brokenWrites = true
	case native.OpIgnoreFlushes:
		d.lying = true
		d.cache.IgnoreFlushes()
	case native.OpSlowFlushes:
		d.flushTime = request.Duration
	}
}

// serve waits for the end of a stall and then calls do, unless the disk is broken for this kind of request.
func (d *faultyDisk) serve(broken *bool, do func(*writecache.Disk) error) syscall.Errno {
	d.mu.Lock()
	defer d.mu.Unlock()

	for d.stalled && !d.off {
		d.changed.Wait()
	}

	if *broken && !d.off || do(d.cache) != nil {
		return unix.EIO
	}

	return fs.OK
}

// Open implements fs.NodeOpener.
func (*faultyDisk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, uncached, fs.OK
}

// Getattr implements fs.NodeGetattrer.
func (d *faultyDisk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	var stat unix.Stat_t

	err := unix.Stat(d.path, &stat)
	out.Mode, out.Size = 0o600, uint64(stat.Size)

	return fs.ToErrno(err)
}

// Read implements fs.NodeReader.
func (d *faultyDisk) Read(_ context.Context, _ fs.FileHandle, data []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	return fuse.ReadResultData(data), d.serve(&d.brokenReads, func(c *writecache.Disk) error { return c.Read(data, at) })
}

// Write implements fs.NodeWriter.
func (d *faultyDisk) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	return uint32(len(data)), d.serve(&d.brokenWrites, func(c *writecache.Disk) error { return c.Write(data, at) })
}

// Fsync implements fs.NodeFsyncer.
func (d *faultyDisk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno {
	d.mu.Lock()
	delay, off := d.flushTime, d.off
	d.mu.Unlock()

	if !off {
		time.Sleep(delay)
	}

	return d.serve(&d.brokenWrites, (*writecache.Disk).Flush)
}

// Allocate implements fs.NodeAllocater. A loop device calls it to discard or zero a range.
func (d *faultyDisk) Allocate(_ context.Context, _ fs.FileHandle, at, length uint64, _ uint32) syscall.Errno {
	return d.serve(&d.brokenWrites, func(c *writecache.Disk) error { return c.Zero(int64(at), int64(length)) })
}
