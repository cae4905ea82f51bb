package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/native"
)

// devicesDir is the FUSE file system in the board's workDir that has the watchdog and the faulty disks.
const devicesDir, watchdogFile = "devices", "watchdog"

// uncached are the open flags of a device: every read and write reaches the board, and a close does not.
const uncached = fuse.FOPEN_DIRECT_IO | fuse.FOPEN_NOFLUSH

func (b *board) serveDevices() error {
	files := map[string]fs.InodeEmbedder{watchdogFile: b.watchdog}
	b.faulty = map[string]*faultyDisk{}

	for i, disk := range b.spec.Disks {
		if b.spec.DiskFaults {
			b.faulty[disk.Serial] = newFaultyDisk(disk.File, b.spec.FlushTime, rand.New(rand.NewPCG(b.spec.Seed, uint64(i))))
			files[disk.Serial] = b.faulty[disk.Serial]
		}
	}

	dir, root := workDir(b.spec, devicesDir), &fs.Inode{}

	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}

	_, err := fs.Mount(dir, root, &fs.Options{
		MountOptions: fuse.MountOptions{DirectMountStrict: true, AllowOther: true, DisableXAttrs: true, Name: "lab"},
		EntryTimeout: new(time.Hour),
		OnAdd: func(ctx context.Context) {
			for name, file := range files {
				root.AddChild(name, root.NewPersistentInode(ctx, file, fs.StableAttr{Mode: fuse.S_IFREG}), false)
			}
		},
	})
	if err != nil {
		return fmt.Errorf("serve the machine's devices through FUSE: %w", err)
	}

	// go-fuse lets children inherit /dev/fuse. The machine would then wait for a board that has been killed.
	return unix.CloseRange(native.ConsoleFD, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
}
