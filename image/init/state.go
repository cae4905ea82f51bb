package main

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"antler/image/layout"
)

// condition classifies the state partition by its first MiB.
type condition int

const (
	clean   condition = iota // ext4; a pending journal counts as clean, because mounting replays it
	damaged                  // ext4 with errors recorded by the kernel
	blank                    // never written
	foreign                  // unknown contents
)

// headSize is how much of the partition is read to decide whether it is blank.
const headSize = 1 << 20

// Offsets in an ext4 superblock, which lies 1024 bytes into the device:
// https://docs.kernel.org/filesystems/ext4/super.html
const (
	superblock  = 1024
	magicOffset = superblock + 0x38
	stateOffset = superblock + 0x3A
	ext4Magic   = 0xEF53
	errorsSeen  = 0x2
)

// classify returns the condition of a partition from its first bytes.
func classify(head []byte) condition {
	if len(head) >= stateOffset+2 && binary.LittleEndian.Uint16(head[magicOffset:]) == ext4Magic {
		if binary.LittleEndian.Uint16(head[stateOffset:])&errorsSeen != 0 {
			return damaged
		}
		return clean
	}
	// Some cards return ones for erased blocks.
	if allBytes(head, 0x00) || allBytes(head, 0xff) {
		return blank
	}
	return foreign
}

// allBytes reports whether every byte of data is b. bytes.Trim is unsuitable: it works on runes, and would treat every
// invalid UTF-8 byte as equal to 0xff.
func allBytes(data []byte, b byte) bool { return bytes.Count(data, []byte{b}) == len(data) }

// mountState mounts the state partition on where, which is in the new root. It formats a blank partition. It refuses a
// partition with unknown contents and never overwrites it.
func mountState(device, where string) error {
	head, err := readHead(device)
	if err != nil {
		return err
	}
	switch classify(head) {
	case foreign:
		return fmt.Errorf("%s (%s) is neither blank nor an ext4 file system", device, layout.State)
	case blank:
		// Skip the discard: the card was just flashed, and a power cut during a full discard would leave the partition
		// neither blank nor formatted.
		err = inNewRoot("/usr/sbin/mkfs.ext4", "-q", "-E", "nodiscard", "-L", layout.State, "-m", "1", device)
	case damaged:
		err = repair(device)
	}
	if err != nil {
		return err
	}
	tryMount := func() error {
		return mount(device, where, "ext4", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, "errors=remount-ro")
	}
	if tryMount() == nil {
		return nil
	}
	// The file system may have damage that the kernel has not recorded.
	if err := repair(device); err != nil {
		return err
	}
	return tryMount()
}

// repair runs e2fsck in preen mode, which makes only lossless repairs and leaves anything that needs the operator's
// decision. It starts from the backup superblock at 128 MiB and the structures that follow it. e2fsck would fall back
// to that copy by itself only after discarding the journal, and with it the latest writes.
func repair(device string) error {
	fmt.Fprintf(os.Stderr, "antler init: repairing %s\n", device)
	err := inNewRoot("/usr/sbin/e2fsck", "-p", "-b", "32768", "-B", "4096", device)
	// A smaller file system, or one with smaller blocks, has no backup there, and e2fsck exits with 8.
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 8 {
		return inNewRoot("/usr/sbin/e2fsck", "-p", device)
	}
	return err
}

func readHead(device string) ([]byte, error) {
	f, err := os.Open(device)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	head := make([]byte, headSize)
	if _, err := io.ReadFull(f, head); err != nil {
		return nil, fmt.Errorf("read %s: %w", device, err)
	}
	return head, nil
}

// inNewRoot runs a program chrooted into the new root, with the initrd's /dev.
func inNewRoot(program string, args ...string) error {
	dev := newRoot + "/dev"
	if err := mount("/dev", dev, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	defer func() { _ = unix.Unmount(dev, 0) }()
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: newRoot}
	cmd.Dir = "/"
	out, err := cmd.CombinedOutput()
	// The console is the only record of repairs.
	_, _ = os.Stderr.Write(out)
	// e2fsck exits with 1 if it corrected all errors.
	var exit *exec.ExitError
	if errors.As(err, &exit) && filepath.Base(program) == "e2fsck" && exit.ExitCode() == 1 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s %v: %w\n%s", program, args, err, out)
	}
	return nil
}

// setMachineID provides the node's persistent machine-id, and generates it on the first boot. systemd reads it from
// /etc, which is read-only and identical on every node, so a file in /run is bind-mounted there. A bind mount directly
// from /var would prevent unmounting /var.
func setMachineID(root string) error {
	kept := filepath.Join(root, "var/lib/antler/machine-id")
	id, err := os.ReadFile(kept)
	if err != nil || len(id) != 33 {
		id = newMachineID()
		if err := writeAtomic(kept, id); err != nil {
			return fmt.Errorf("save the new machine-id: %w", err)
		}
	}
	const runtimePath = "/run/machine-id"
	if err := os.WriteFile(runtimePath, id, 0o444); err != nil {
		return err
	}
	return mount(runtimePath, filepath.Join(root, "etc/machine-id"), "", unix.MS_BIND, "")
}

// newMachineID returns 32 hexadecimal digits and a newline; see machine-id(5).
func newMachineID() []byte {
	var id [16]byte
	_, _ = rand.Read(id[:])
	return []byte(hex.EncodeToString(id[:]) + "\n")
}

// writeAtomic writes a file so that a power cut never leaves it partially written.
func writeAtomic(path string, data []byte) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".new-*")
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := f.Write(data); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Sync()
}
