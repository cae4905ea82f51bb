package main

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// discard discards all blocks of the device. It ignores errors, because not every device supports discard.
func discard(f *os.File, size uint64) {
	all := [2]uint64{0, size}
	_, _, _ = unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKDISCARD, uintptr(unsafe.Pointer(&all)))
}
