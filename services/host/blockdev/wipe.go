package blockdev

import (
	"context"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// wipePasses limits the passes over a device. Erasing one signature can reveal another, such as a backup superblock.
const wipePasses = 8

// Wipe makes the device blank if approve accepts its description, and otherwise returns approve's error. The device is
// claimed from before it is described until it is blank, so nothing can mount or attach it in between. An unavailable
// device is not passed to approve, and the error is a *TakenError.
func (d Disks) Wipe(ctx context.Context, path string, approve func(Disk) error) error {
	disk, file, err := d.claimPath(ctx, path, os.O_RDWR)
	if err != nil {
		return err
	}

	if file == nil {
		return &TakenError{disk.Unavailable}
	}
	defer file.Close()

	err = d.readContent(ctx, &disk)
	if err != nil {
		return err
	}

	err = approve(disk)
	if err != nil {
		return err
	}

	// A caller that disconnects must not leave the device half wiped.
	err = d.erase(context.WithoutCancel(ctx), file, disk)
	if err != nil || len(disk.Partitions) == 0 {
		return err
	}

	err = unix.IoctlSetInt(int(file.Fd()), unix.BLKRRPART, 0)
	if err != nil {
		return fmt.Errorf("the disk is blank, but the kernel still lists its partitions: %w: reboot the node", err)
	}

	return nil
}

// erase zeroes both ends of the device and every signature between them.
func (d Disks) erase(ctx context.Context, file *os.File, disk Disk) error {
	// The end comes first. It holds DRBD's metadata, which after a power cut must not describe damaged data as current.
	offsets := []int64{max(0, disk.Size-mebibyte), 0}

	for range wipePasses {
		for _, offset := range offsets {
			_, err := file.WriteAt(make([]byte, min(mebibyte, disk.Size-offset)), offset)
			if err == nil {
				err = file.Sync()
			}

			if err != nil {
				return err
			}
		}

		remaining, err := d.signatures(ctx, disk.Path)
		if err != nil || len(remaining) == 0 {
			return err
		}

		offsets = nil

		for _, signature := range remaining {
			offset, err := strconv.ParseInt(signature.Offset, 0, 64)
			if err != nil || offset < 0 || offset >= disk.Size {
				return fmt.Errorf("wipefs reports %s at the invalid offset %q", signature.Type, signature.Offset)
			}

			offsets = append(offsets, offset)
		}
	}

	return fmt.Errorf("signatures remain after %d passes: the disk may be ignoring writes", wipePasses)
}
