package lab

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"antler/api/config"
	"antler/api/config/gen"
)

// Who belongs to the cluster, and what for, changes in the cluster file first. These make the
// configuration of all machines anew from it; each has its own once it was given it.

// Witnesses makes the named machines, which only vote.
func (c *Cluster) Witnesses(ctx context.Context, names ...string) error {
	options := c.Options
	options.Nodes += len(names)

	for i, node := range clusterFile(options).Nodes[c.Nodes:] {
		node.Roles, node.Replica, node.Chunks = []config.Role{config.RoleWitness}, config.Replica{}, nil
		c.file.Nodes = append(c.file.Nodes, node)

		err := c.addMachine(c.Nodes+i+1, filepath.Join(c.Dir, "tools.img"))
		if err != nil {
			return err
		}
	}

	err := c.configureAnew(c.file)
	if err != nil {
		return err
	}

	for _, name := range names {
		err = c.Machine(name).flash(ctx, c.ConfigFile(name), "", false)
		if err != nil {
			return err
		}
	}

	return nil
}

// NoVotes has witnesses be in the cluster without a vote.
func (c *Cluster) NoVotes(witnesses ...*Machine) error {
	for _, m := range witnesses {
		node := c.node(m)
		node.Roles[slices.Index(node.Roles, config.RoleWitness)] = config.RoleMetalogger
	}

	return c.configureAnew(c.file)
}

// MoveReplica has a witness, which is off, hold the replica of another machine, which is the
// witness then. A blank disk is plugged in for it.
func (c *Cluster) MoveReplica(from, to *Machine) error {
	old, next := c.node(from), c.node(to)

	old.Roles[slices.Index(old.Roles, config.RoleMetadata)] = config.RoleWitness
	next.Roles[slices.Index(next.Roles, config.RoleWitness)] = config.RoleMetadata
	old.Replica, next.Replica = next.Replica, old.Replica

	plugged := to.replicaDisk()
	to.disks = append(to.disks, plugged)

	c.Say("%s: a blank disk is plugged in", to.Name)

	err := blank(plugged.file, to.replica)
	if err != nil {
		return fmt.Errorf("plug a disk into %s: %w", to.Name, err)
	}

	return c.configureAnew(c.file)
}

// Readdress has all know a machine by one of the addresses that it has.
func (c *Cluster) Readdress(m *Machine, known netip.Prefix, has ...netip.Prefix) error {
	node := c.node(m)
	node.Address, node.Network.Addresses = known.Addr(), has

	return c.configureAnew(c.file)
}

// Refloat gives the cluster another floating IPv4 address. Mixed workloads go on asking at Floating.
func (c *Cluster) Refloat(address netip.Prefix) error {
	c.file.Floating[0] = address

	return c.configureAnew(c.file)
}

// ScheduleBackups has the metadata backed up like that; the zero value: not at all.
func (c *Cluster) ScheduleBackups(backup config.Backup) error {
	c.file.Metadata.Backup = backup

	return c.configureAnew(c.file)
}

func (c *Cluster) node(m *Machine) *gen.Node { return &c.file.Nodes[slices.Index(c.Machines, m)] }
