package metadata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

// What a power cut leaves of mkfs is neither blank nor a file system. So from before mkfs until after it the replica's last
// block, which is no part of the file system, says that this is ours and worth nothing. It is on the replica because the
// other node may be the one that goes on.
const (
	formattingMark = "antler: the file system is being made\n"
	markBlock      = 4096
)

// HasFileSystem implements Disk.
func (HostDisk) HasFileSystem(device string) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, fmt.Errorf("look for a file system: %w", err)
	}
	defer file.Close()

	unfinished := false

	super, err := readSuperblock(file)
	if err == nil && super.ext4 && !super.used {
		_, unfinished, err = readMark(file)
	}

	if err != nil {
		return false, fmt.Errorf("look for a file system on %s: %w", device, err)
	}

	return super.ext4 && !unfinished, nil
}

// Format implements Disk. The journal is small, since each commit of it is
// replicated and a takeover replays it; inode tables are written at once, for
// the same reason.
func (HostDisk) Format(ctx context.Context, device string) error {
	file, err := os.OpenFile(device, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		return fmt.Errorf("format: %w", err)
	}
	defer file.Close()

	at, unfinished, err := readMark(file)
	if err == nil && !unfinished {
		err = beginsBlank(file)
	}

	if err == nil {
		_, err = file.WriteAt([]byte(formattingMark), at)
	}

	if err == nil {
		err = command(ctx, "mkfs.ext4", "-q", "-L", "antler-meta", "-m", "0", "-J", "size=8",
			"-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard", "-N", "4096", device, fmt.Sprintf("%dk", at>>10))
	}

	if err == nil {
		_, err = file.WriteAt(make([]byte, len(formattingMark)), at)
	}

	if err != nil {
		return fmt.Errorf("format %s: %w", device, err)
	}

	return nil
}

// readMark returns where the formattingMark belongs, in bytes, and whether it is there.
func readMark(device *os.File) (at int64, there bool, err error) {
	size, err := device.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, false, err
	}

	at = (size/markBlock - 1) * markBlock
	found := make([]byte, len(formattingMark))
	_, err = device.ReadAt(found, at)

	return at, string(found) == formattingMark, err
}

// beginsBlank is the last look before a file system is made: a replica has been
// blank from its creation until then, so anything at its beginning is data.
func beginsBlank(device *os.File) error {
	content := make([]byte, 1<<20)

	n, err := device.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	if len(bytes.Trim(content[:n], "\x00")) > 0 {
		return errors.New("it holds something that is no file system of ours, so nothing is written to it: if it is not needed, take the replica's disk out of service and blank it")
	}

	return nil
}
