package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"unsafe"

	"github.com/diskfs/go-diskfs/backend"
	"github.com/diskfs/go-diskfs/backend/file"
	"github.com/diskfs/go-diskfs/partition/gpt"
	"golang.org/x/sys/unix"

	"antler/image/layout"
)

const (
	sector = layout.Sector
	// minGrowth is the smallest gain that justifies rewriting the partition table. It excludes space that is left over
	// by rounding.
	minGrowth = 16 << 20
	// alignment of the partition's new end, the same as for every other boundary on the disk.
	alignment = 1 << 20
)

// growState extends the state partition to the end of the disk. It acts only while the partition is blank, that is, on
// the first boot. A power cut leaves either the old table or the new one (the "gpt" kernel argument enables the backup
// table at the end of the disk), and the next boot continues from there.
func growState(class, name string) error {
	device := "/dev/" + name
	head, err := readHead(device)
	if err != nil || classify(head) != blank {
		return err
	}
	part, err := filepath.EvalSymlinks(filepath.Join(class, name))
	if err != nil {
		return err
	}
	number, err := os.ReadFile(filepath.Join(part, "partition"))
	if err != nil {
		return err
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(number)))
	if err != nil {
		return err
	}
	// The library would open the disk exclusively, which fails because the root is mounted from it.
	f, err := os.OpenFile("/dev/"+filepath.Base(filepath.Dir(part)), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	disk := file.New(f, false)
	grown, err := growTable(disk, n)
	if err != nil || grown == nil {
		return err
	}
	return resizePartition(disk, n, grown)
}

// growTable extends the last partition to the end of the disk and returns it, or nil if it cannot grow.
func growTable(disk backend.Storage, number int) (*gpt.Partition, error) {
	size, err := disk.Seek(0, 2)
	if err != nil {
		return nil, err
	}
	table, err := gpt.Read(disk, sector, sector)
	if err != nil {
		return nil, fmt.Errorf("read the partition table: %w", err)
	}
	var last *gpt.Partition
	for _, p := range table.Partitions {
		if p.Type != gpt.Unused && (last == nil || p.Start > last.Start) {
			last = p
		}
	}
	if last == nil || last.Index != number {
		return nil, nil // the operator added a partition after it; leave the layout alone
	}
	table.Resize(uint64(size))
	end := (table.LastDataSector() + 1) / (alignment / sector) * (alignment / sector)
	// If the table was recovered from the backup, an earlier write was torn: rewrite it.
	if end < last.End+1+minGrowth/sector && !table.RecoveredFromBackup {
		return nil, nil
	}
	last.End = max(last.End, end-1)
	last.Size = (last.End - last.Start + 1) * sector
	w, err := disk.Writable()
	if err != nil {
		return nil, err
	}
	if err := table.Write(w, size); err != nil {
		return nil, fmt.Errorf("write the partition table: %w", err)
	}
	return last, nil
}

// resizePartition informs the kernel of the new size. The kernel does not reread the table while another partition of
// the disk is in use.
func resizePartition(disk backend.Storage, number int, p *gpt.Partition) error {
	f, err := disk.Sys()
	if err != nil {
		return err
	}
	part := unix.BlkpgPartition{Start: int64(p.Start) * sector, Length: int64(p.Size), Pno: int32(number)}
	arg := unix.BlkpgIoctlArg{Op: unix.BLKPG_RESIZE_PARTITION, Datalen: int32(unsafe.Sizeof(part)), Data: (*byte)(unsafe.Pointer(&part))}
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), unix.BLKPG, uintptr(unsafe.Pointer(&arg)))
	runtime.KeepAlive(&part)
	if errno != 0 {
		return fmt.Errorf("resize partition %d of %s to %d MiB: %w", number, f.Name(), p.Size>>20, errno)
	}
	return nil
}
