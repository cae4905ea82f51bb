package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"golang.org/x/sys/unix"
)

const (
	// watchdogTick is the watchdog's resolution. It counts ticks instead of reading a clock, so that time in which the
	// machine is paused does not count.
	watchdogTick    = 100 * time.Millisecond
	watchdogDefault = 30 * time.Second
)

// watchdog is a file that behaves like /dev/watchdog (the kernel's Documentation/watchdog/watchdog-api.rst).
type watchdog struct {
	fs.Inode

	mu            sync.Mutex
	armed         bool
	timeout, left time.Duration
}

var _ interface {
	fs.NodeOpener
	fs.NodeWriter
	fs.NodeIoctler
} = (*watchdog)(nil)

// Open arms the watchdog.
func (w *watchdog) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.armed, w.left = true, w.timeout

	return nil, uncached, fs.OK
}

// Write feeds the watchdog, or disarms it with the magic character.
func (w *watchdog) Write(_ context.Context, _ fs.FileHandle, data []byte, _ int64) (uint32, syscall.Errno) {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.armed, w.left = !bytes.ContainsRune(data, 'V'), w.timeout

	return uint32(len(data)), fs.OK
}

// Ioctl sets or returns the timeout.
func (w *watchdog) Ioctl(_ context.Context, _ fs.FileHandle, command uint32, _ uint64, input, output []byte) (int32, syscall.Errno) {
	w.mu.Lock()
	defer w.mu.Unlock()

	switch command {
	case unix.WDIOC_SETTIMEOUT:
		w.timeout = time.Duration(binary.NativeEndian.Uint32(input)) * time.Second
		w.left = w.timeout
	case unix.WDIOC_GETTIMEOUT:
	default:
		return 0, unix.ENOTTY
	}

	binary.NativeEndian.PutUint32(output, uint32(w.timeout/time.Second))

	return 0, fs.OK
}

// disarm puts the watchdog in its state at power-on.
func (w *watchdog) disarm() {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.armed, w.timeout = false, watchdogDefault
}

// tick lets watchdogTick pass, and reports whether the watchdog has expired.
func (w *watchdog) tick() bool {
	w.mu.Lock()
	defer w.mu.Unlock()

	w.left -= watchdogTick

	return w.armed && w.left < 0
}
