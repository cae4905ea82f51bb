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

// Replace puts a new machine in the place of one that is off: the same name and
// configuration, all disks blank but for the image.
func (c *Cluster) Replace(ctx context.Context, m *Machine) error {
	i := slices.Index(c.Machines, m)
	c.Say("%s: a new machine with blank disks is put in its place", m.Name)

	return m.flash(ctx, c.ConfigFile(m.Name), c.Antlerctl, i < 2)
}

// ReplaceDisk puts a blank disk in the place of the one with the serial, in a
// machine that is off.
func (c *Cluster) ReplaceDisk(m *Machine, serial string, size int64) error {
	if !slices.ContainsFunc(m.disks, func(d disk) bool { return d.serial == serial }) {
		return fmt.Errorf("replace a disk of %s: it has none called %s", m.Name, serial)
	}

	c.Say("%s: a blank disk is put in the place of %s", m.Name, serial)

	return blank(filepath.Join(m.Dir, serial+".img"), size)
}

// NewReplicaDisk puts another disk in the place of the machine's replica, which is off: a blank one, and as each disk
// has its own serial number the configuration has to name it.
func (c *Cluster) NewReplicaDisk(m *Machine, serial string) error {
	err := c.ReplaceDisk(m, "replica", m.replica)
	if err != nil {
		return err
	}

	m.disks[slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == "replica" })].name = serial

	replica := &c.node(m).Replica
	replica.Device = strings.TrimSuffix(replica.Device, "replica") + serial

	return c.configureAnew(c.file)
}

// Swap puts another disk, the image file at path, in the place of the one with the
// serial, in a machine that is off; path holds the old one afterwards.
func (c *Cluster) Swap(m *Machine, serial, path string) error {
	i := slices.IndexFunc(m.disks, func(d disk) bool { return d.serial == serial })
	if i < 0 {
		return fmt.Errorf("swap a disk of %s: it has none called %s", m.Name, serial)
	}

	c.Say("%s: %s is swapped for another disk", m.Name, serial)

	return unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, m.disks[i].file, unix.RENAME_EXCHANGE)
}

// configureAnew is configure for a cluster that has its secrets.
func (c *Cluster) configureAnew(file *gen.ClusterFile) error {
	secrets, err := gen.LoadSecrets(filepath.Join(c.Dir, "config", gen.SecretsFile))
	if err != nil {
		return err
	}

	_, err = c.configure(file, secrets)

	return err
}

// Reform writes all machines, which are off, anew: a cluster of the same identity
// that waits for a restore. Of the old one only the disks with chunks are left.
func (c *Cluster) Reform(ctx context.Context) error {
	c.Say("all machines are written anew, but for their disks with chunks")

	c.reformed = time.Now()

	file := clusterFile(c.Options)
	file.Metadata.AwaitRestore = true

	err := c.configureAnew(file)
	if err != nil {
		return err
	}

	for i, m := range c.Machines {
		disk, kept := filepath.Join(m.Dir, "chunks.img"), filepath.Join(m.Dir, "chunks.kept")

		err = os.Rename(disk, kept)
		if err == nil {
			err = m.flash(ctx, c.ConfigFile(m.Name), c.Antlerctl, i < 2)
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
