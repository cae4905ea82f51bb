package lab

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"antler/api/constants"
)

// A machine's disks have the serials "system", "chunks" and, on some machines, "replica". In the native lab, the first
// four faults need Options.DiskFaults.

// StallDisk stalls or unstalls all I/O of the disk with the serial.
func (m *Machine) StallDisk(serial string, stall bool) error {
	return m.hardware.stallDisk(serial, stall)
}

// BreakDisk makes the disk with the serial fail all "read" or all "write" requests with an I/O error, until the
// machine's next power-on.
func (m *Machine) BreakDisk(serial, requests string) error {
	return m.hardware.breakDisk(serial, requests)
}

// LieAboutFlushes makes the disk with the serial lose all writes from now on at the next power cut, flushed or not.
func (m *Machine) LieAboutFlushes(serial string) error { return m.hardware.lieAboutFlushes(serial) }

// SlowFlushes sets the duration of each flush and each write-through request on the machine's cached disks, to emulate
// a slow SD card. Later requests queue behind them.
func (m *Machine) SlowFlushes(each time.Duration) error {
	m.flushTime.Store(int64(each))

	return m.hardware.slowFlushes(each)
}

// ballast has the path of the file that fills each disk, by serial.
var ballast = map[string]string{
	"system": "/var/lab-ballast", "chunks": constants.ChunksDir + "/0/lab-ballast", "replica": ReplicaMount + "/lab-ballast",
}

// FillDisk takes all free space of the mounted disk with the serial, except for a DRBD replica.
func (m *Machine) FillDisk(ctx context.Context, serial string) error {
	// fallocate takes as much as it can before it fails, and cat takes the rest.
	return m.withBallast(ctx, serial, ": >>%[1]s && { fallocate -l 1T %[1]s; ! cat /dev/zero >>%[1]s.rest; } 2>/dev/null")
}

// FreeDisk undoes FillDisk.
func (m *Machine) FreeDisk(ctx context.Context, serial string) error {
	return m.withBallast(ctx, serial, "rm -f %[1]s %[1]s.rest")
}

func (m *Machine) withBallast(ctx context.Context, serial, command string) error {
	path, known := ballast[serial]
	if !known {
		return fmt.Errorf("no disk of %s has the serial %s", m.Name, serial)
	}

	_, err := m.console.Run(ctx, fmt.Sprintf(command, path))

	return err
}

// OnDisk runs a shell script on the host, in the file system of a disk of a powered-off machine, and returns its
// output. It needs root, and a disk without partitions.
func (m *Machine) OnDisk(ctx context.Context, serial, script string) (string, error) {
	i := slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == serial })
	if i < 0 || m.On() {
		return "", fmt.Errorf("mount the disk %s of %s: the machine must have that disk, and be off", serial, m.Name)
	}

	// The mount hides the machine's directory only in a mount namespace that ends with the script.
	const wrapper = `mount -t ext4 -o loop "$1" "$2" || exit; (cd "$2" && sh -ec "$3"); status=$?; umount "$2" && exit $status`

	output, err := exec.CommandContext(ctx, "unshare", "--mount", "sh", "-c", wrapper, "sh", m.disks[i].file, m.Dir, script).CombinedOutput()
	if err != nil {
		return string(output), fmt.Errorf("run %q on the disk %s of %s: %w: %s", script, serial, m.Name, err, output)
	}

	return string(output), nil
}
