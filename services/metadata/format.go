package metadata

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
)

// A power cut during mkfs leaves a device that is neither blank nor a file system. For the duration of mkfs, the
// replica's last block, which lies outside the file system, therefore holds a marker: the content is Antler's and can
// be overwritten. The marker is on the replica because the other node may be the one that resumes the format.
const (
	formattingMark = "antler: the file system is being made\n"
	markBlock      = 4096
)

// HasFileSystem implements Disk.
func (HostDisk) HasFileSystem(device string) (bool, error) {
	file, err := os.Open(device)
	if err != nil {
		return false, fmt.Errorf("probe for a file system: %w", err)
	}
	defer file.Close()

	unfinished := false

	super, err := readSuperblock(file)
	if err == nil && super.ext4 && !super.used {
		_, unfinished, err = readMark(file)
	}

	if err != nil {
		return false, fmt.Errorf("probe %s for a file system: %w", device, err)
	}

	return super.ext4 && !unfinished, nil
}

// Format implements Disk. The ext4 journal is small, because every commit is replicated and a takeover replays it. The
// inode tables are initialized immediately for the same reason.
func (HostDisk) Format(ctx context.Context, device string) error {
	file, err := os.OpenFile(device, os.O_RDWR|os.O_SYNC, 0)
	if err != nil {
		return fmt.Errorf("format: %w", err)
	}
	defer file.Close()

	offset, unfinished, err := readMark(file)
	if err == nil && !unfinished {
		err = checkBlank(file)
	}

	if err == nil {
		_, err = file.WriteAt([]byte(formattingMark), offset)
	}

	if err == nil {
		err = runCommand(ctx, "mkfs.ext4", "-q", "-L", "antler-meta", "-m", "0", "-J", "size=8",
			"-E", "lazy_itable_init=0,lazy_journal_init=0,nodiscard", "-N", "4096", device, fmt.Sprintf("%dk", offset>>10))
	}

	if err == nil {
		_, err = file.WriteAt(make([]byte, len(formattingMark)), offset)
	}

	if err != nil {
		return fmt.Errorf("format %s: %w", device, err)
	}

	return nil
}

// readMark returns the byte offset of formattingMark, and whether it is present.
func readMark(device *os.File) (offset int64, present bool, err error) {
	size, err := device.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, false, err
	}

	offset = (size/markBlock - 1) * markBlock
	found := make([]byte, len(formattingMark))
	_, err = device.ReadAt(found, offset)

	return offset, string(found) == formattingMark, err
}

// checkBlank is the final check before mkfs. A replica is blank from its creation until it is formatted, so any
// nonzero byte at its start is data.
func checkBlank(device *os.File) error {
	content := make([]byte, 1<<20)

	n, err := device.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	if len(bytes.Trim(content[:n], "\x00")) > 0 {
		return errors.New("the device contains data that is not an Antler file system, so it was not modified: if the data is not needed, take the replica's disk out of service and wipe it")
	}

	return nil
}
