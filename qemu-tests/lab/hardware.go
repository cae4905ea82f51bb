package lab

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/config/gen"
)

// ReplaceMachine replaces a powered-off machine with a new one. It has the same name and configuration, a freshly
// flashed system disk and blank data disks.
func (c *Cluster) ReplaceMachine(ctx context.Context, m *Machine) error {
	c.Logf("%s: replaced by a new machine with blank disks", m.Name)

	return m.hardware.flash(ctx, c.ConfigFile(m.Name), c.Antlerctl, c.hasReplicaDisk(m))
}

// ReplaceDisk replaces the disk with the serial in a powered-off machine with a blank one.
func (c *Cluster) ReplaceDisk(m *Machine, serial string, size int64) error {
	if !slices.ContainsFunc(m.disks, func(d disk) bool { return d.serial == serial }) {
		return fmt.Errorf("replace a disk of %s: no disk has the serial %s", m.Name, serial)
	}

	c.Logf("%s: disk %s replaced by a blank one", m.Name, serial)

	return blank(filepath.Join(m.Dir, serial+".img"), size)
}

// NewReplicaDisk replaces the replica disk of a powered-off machine with a blank one that has a new serial number, as
// a real disk would. It regenerates the configuration, which must name the new device.
func (c *Cluster) NewReplicaDisk(m *Machine, serial string) error {
	err := c.ReplaceDisk(m, "replica", m.replica)
	if err != nil {
		return err
	}

	m.disks[slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == "replica" })].name = serial

	replica := &c.node(m).Replica
	replica.Device = strings.TrimSuffix(replica.Device, "replica") + serial

	return c.reconfigure(c.file)
}

// SwapDisk exchanges the disk with the serial in a powered-off machine for the image file at path. Afterwards path
// holds the old disk.
func (c *Cluster) SwapDisk(m *Machine, serial, path string) error {
	i := slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == serial })
	if i < 0 {
		return fmt.Errorf("swap a disk of %s: no disk has the serial %s", m.Name, serial)
	}

	c.Logf("%s: disk %s swapped for another one", m.Name, serial)

	return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, m.disks[i].file, unix.RENAME_EXCHANGE)
}

// reconfigure regenerates the configuration with the cluster's existing secrets.
func (c *Cluster) reconfigure(file *gen.ClusterFile) error {
	secrets, err := gen.LoadSecrets(filepath.Join(c.Dir, "config", gen.SecretsFile))
	if err != nil {
		return err
	}

	_, err = c.configure(file, secrets)

	return err
}

// Reinstall reflashes all machines, which must be powered off, as a cluster with the same identity that waits for a
// restore. Only the chunk disks of the old cluster are kept.
func (c *Cluster) Reinstall(ctx context.Context) error {
	c.Logf("reinstalling all machines, and keeping their chunk disks")

	c.reinstalled = time.Now()

	file := clusterFile(c.Options)
	file.Metadata.AwaitRestore = true

	err := c.reconfigure(file)
	if err != nil {
		return err
	}

	for _, m := range c.Machines {
		disk, kept := filepath.Join(m.Dir, "chunks.img"), filepath.Join(m.Dir, "chunks.kept")

		err = os.Rename(disk, kept)
		if err == nil {
			err = m.hardware.flash(ctx, c.ConfigFile(m.Name), c.Antlerctl, c.hasReplicaDisk(m))
		}

		if err == nil {
			err = os.Rename(kept, disk)
		}

		if err != nil {
			return err
		}
	}

	return nil
}
