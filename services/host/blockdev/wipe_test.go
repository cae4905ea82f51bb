package blockdev

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"antler/services/host/command"
)

const loopSize = 96 * mebibyte

func mustRun(t *testing.T, args ...string) string {
	t.Helper()

	output, err := command.Exec{}.Run(t.Context(), args...)
	require.NoError(t, err)

	return strings.TrimSpace(output)
}

// attach returns a new loop device for the file.
func attach(t *testing.T, file string) string {
	t.Helper()

	output, err := command.Exec{}.Run(t.Context(), "losetup", "--find", "--show", "--partscan", file)
	if err != nil {
		t.Skip("cannot attach a loop device:", err)
	}

	device := strings.TrimSpace(output)

	t.Cleanup(func() {
		control, err := os.Open(device)
		require.NoError(t, err)
		require.NoError(t, errors.Join(unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CLR_FD, 0), control.Close()))
	})

	return device
}

// loopDisks returns a loop device with the given number of 16 MiB partitions, and a Disks that sees no other device.
func loopDisks(t *testing.T, partitions int) (Disks, string) {
	t.Helper()

	if os.Geteuid() != 0 || unix.Access("/dev/loop-control", unix.W_OK) != nil {
		t.Skip("loop devices require root")
	}

	for _, tool := range []string{"losetup", "partx", "wipefs", "mkfs.ext4"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}

	mbr := make([]byte, sectorSize)

	for i := range partitions {
		entry := mbr[446+16*i:]
		entry[4] = 0x83
		binary.LittleEndian.PutUint32(entry[8:], uint32(2+16*i)*mebibyte/sectorSize)
		binary.LittleEndian.PutUint32(entry[12:], 16*mebibyte/sectorSize)
		mbr[510], mbr[511] = 0x55, 0xaa
	}

	file := filepath.Join(t.TempDir(), "disk")
	require.NoError(t, os.WriteFile(file, mbr, 0o600))
	require.NoError(t, os.Truncate(file, loopSize))

	device := attach(t, file)
	if partitions > 0 {
		// The kernel may have been built without the parser of this partition table.
		if _, err := (command.Exec{}).Run(t.Context(), "partx", "--update", device); err != nil {
			t.Skip("cannot add partitions:", err)
		}
	}

	// A container's /dev may be a copy that gets no new nodes.
	for i := range partitions {
		if _, err := os.Stat(fmt.Sprintf("%sp%d", device, i+1)); err != nil {
			t.Skip("the partition has no device node:", err)
		}
	}

	disks := Disks{Class: t.TempDir(), Runner: command.Exec{}}

	for _, path := range append(Disks{Class: SysClassBlock}.partitions(filepath.Base(device)), device) {
		name := filepath.Base(path)
		require.NoError(t, os.Symlink(filepath.Join(SysClassBlock, name), filepath.Join(disks.Class, name)))
	}

	return disks, device
}

func writeAt(t *testing.T, device string, offset int64, data []byte) {
	t.Helper()

	file, err := os.OpenFile(device, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = file.WriteAt(data, offset)
	require.NoError(t, errors.Join(err, file.Sync(), file.Close()))
}

func mount(t *testing.T, device string) string {
	t.Helper()

	dir := t.TempDir()

	err := unix.Mount(device, dir, "ext4", 0, "")
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.ENODEV) {
		t.Skip("cannot mount ext4:", err)
	}

	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, unix.Unmount(dir, 0)) })

	return dir
}

// openInProcess keeps the device open in another process, without claiming it.
func openInProcess(t *testing.T, device string) {
	t.Helper()

	file, err := os.Open(device)
	require.NoError(t, err)

	user := exec.CommandContext(t.Context(), "sleep", "600")
	user.Stdin = file
	require.NoError(t, errors.Join(user.Start(), file.Close()))
	t.Cleanup(func() { _ = user.Wait() })
}

func describe(t *testing.T, disks Disks, device string) Disk {
	t.Helper()

	disk, err := disks.Describe(t.Context(), device)
	require.NoError(t, err)

	return disk
}

func approve(Disk) error { return nil }

func TestWipeMakesDeviceBlank(t *testing.T) {
	disks, device := loopDisks(t, 0)
	require.True(t, describe(t, disks, device).Blank)

	mustRun(t, "mkfs.ext4", "-q", "-L", "photos", device)
	// The secondary header of LUKS2 can be beyond the first mebibyte.
	writeAt(t, device, 4*mebibyte, []byte("SKUL\xba\xbe\x00\x02\x00\x00\x00\x00\x00\x40\x00\x00"))
	writeAt(t, device, 4*mebibyte+256, binary.BigEndian.AppendUint64(nil, 4*mebibyte))
	writeAt(t, device, loopSize-1, []byte{1})

	before := describe(t, disks, device)
	require.False(t, before.Blank)
	require.Len(t, before.Signatures, 2)

	require.NoError(t, disks.Wipe(t.Context(), device, func(disk Disk) error {
		require.Equal(t, before, disk)

		_, err := Host{}.Size(device)
		require.ErrorIs(t, err, unix.EBUSY, "nothing may attach the device between the approval and the wipe")

		return nil
	}))

	after := describe(t, disks, device)
	require.True(t, after.Blank)
	require.NotEqual(t, before.Digest, after.Digest)
}

func TestWipeRemovesPartitions(t *testing.T) {
	disks, device := loopDisks(t, 2)
	mustRun(t, "mkfs.ext4", "-q", "-L", "photos", device+"p2")

	listed, err := disks.List(t.Context())
	require.NoError(t, err)
	require.Len(t, listed, 3)
	require.Len(t, listed[0].Signatures, 2, "a disk shows the content of its partitions")
	require.Equal(t, "dos", listed[0].Signatures[0].Type)
	require.Equal(t, "photos", listed[0].Signatures[1].Label)
	require.True(t, listed[1].Blank)

	require.NoError(t, disks.Wipe(t.Context(), device, approve))

	after := describe(t, disks, device)
	require.True(t, after.Blank)
	require.Empty(t, after.Partitions)
}

func TestDiskShowsPartitionsWithoutSignature(t *testing.T) {
	disks, device := loopDisks(t, 3)
	mustRun(t, "mkfs.ext4", "-q", device+"p1")

	before := describe(t, disks, device)
	require.Empty(t, before.Unrecognized)

	writeAt(t, device+"p2", 0, []byte("data"))

	after := describe(t, disks, device)
	require.Equal(t, []string{device + "p2"}, after.Unrecognized)
	require.NotEqual(t, before.Digest, after.Digest, "an approval of the earlier plan must not apply")
}

func TestWipeOfPartitionKeepsItsNeighbour(t *testing.T) {
	disks, device := loopDisks(t, 2)
	mustRun(t, "mkfs.ext4", "-q", device+"p1")
	mustRun(t, "mkfs.ext4", "-q", device+"p2")
	neighbour := describe(t, disks, device+"p2")

	link := filepath.Join(t.TempDir(), "by-id")
	require.NoError(t, os.Symlink(device+"p1", link))
	require.NoError(t, disks.Wipe(t.Context(), link, approve))
	require.True(t, describe(t, disks, device+"p1").Blank)
	require.Equal(t, neighbour, describe(t, disks, device+"p2"))
}

func TestWipeRefusesDevice(t *testing.T) {
	for name, c := range map[string]struct {
		suffix, want string
		use          func(t *testing.T, disks *Disks, device string)
	}{
		"mounted":           {"p1", "is in use", func(t *testing.T, _ *Disks, device string) { mount(t, device+"p1") }},
		"mounted partition": {"", "is in use", func(t *testing.T, _ *Disks, device string) { mount(t, device+"p1") }},
		"claimed, as by DRBD": {"p2", "is in use", func(t *testing.T, _ *Disks, device string) {
			file, err := os.OpenFile(device+"p2", os.O_RDONLY|unix.O_EXCL, 0)
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, file.Close()) })
		}},
		"open in a process":        {"p2", "is in use (process", func(t *testing.T, _ *Disks, device string) { openInProcess(t, device+"p2") }},
		"disk open in a process":   {"p2", "is in use (process", func(t *testing.T, _ *Disks, device string) { openInProcess(t, device) }},
		"disk below a loop device": {"p2", "is in use (loop", func(t *testing.T, _ *Disks, device string) { attach(t, device) }},
		"below a loop device":      {"p2", "is in use (loop", func(t *testing.T, _ *Disks, device string) { attach(t, device+"p2") }},
		"unmounted part of the system disk": {"p2", "is on the system disk", func(t *testing.T, disks *Disks, device string) {
			disks.System = []string{mount(t, device+"p1")}
		}},
		"Talos's own": {"p2", "is Talos's partition META", func(_ *testing.T, disks *Disks, device string) {
			disks.Taken = func(path string) string { return map[string]string{device + "p2": "is Talos's partition META"}[path] }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			disks, device := loopDisks(t, 2)
			mustRun(t, "mkfs.ext4", "-q", device+"p1")
			mustRun(t, "mkfs.ext4", "-q", device+"p2")
			c.use(t, &disks, device)

			taken := new(TakenError)
			require.ErrorAs(t, disks.Wipe(t.Context(), device+c.suffix, approve), &taken)
			require.Contains(t, taken.By, c.want)

			blank, err := Host{}.Blank(device + c.suffix)
			require.NoError(t, err)
			require.False(t, blank)
		})
	}
}

func TestWipeWritesNothingWithoutApproval(t *testing.T) {
	disks, device := loopDisks(t, 0)
	writeAt(t, device, 0, []byte("data"))
	before := describe(t, disks, device)

	refused := errors.New("refused")
	require.ErrorIs(t, disks.Wipe(t.Context(), device, func(Disk) error { return refused }), refused)
	require.Equal(t, before, describe(t, disks, device))
}

func TestWipeRejectsOtherFiles(t *testing.T) {
	disks := Disks{Class: t.TempDir()}
	file, content := filepath.Join(t.TempDir(), "file"), bytes.Repeat([]byte{1}, 100)
	require.NoError(t, os.WriteFile(file, content, 0o600))

	require.ErrorIs(t, disks.Wipe(t.Context(), file, approve), ErrNotBlockDevice)
	require.ErrorIs(t, disks.Wipe(t.Context(), file+"-missing", approve), fs.ErrNotExist)

	kept, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, content, kept)
}

func TestIsTalosRawVolume(t *testing.T) {
	require.True(t, isTalosRawVolume("DEVTYPE=partition\nPARTN=7\nPARTNAME=r-antler-replica"))
	require.False(t, isTalosRawVolume("DEVTYPE=partition\nPARTN=4\nPARTNAME=antler-root-b"))
}

func TestDRBDDeviceIsNeverOpened(t *testing.T) {
	require.Equal(t, "is a DRBD device", Disks{Class: t.TempDir()}.owner("drbd0", []string{"/dev/drbd0"}, nil))
}
