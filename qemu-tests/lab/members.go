package lab

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"antler/api/config"
	"antler/api/config/gen"
)

// A change of membership or roles starts in the cluster file. The methods in this file edit it and regenerate the
// configuration of all machines. The test must then apply each machine's new configuration.

// AddWitnesses creates the named machines as nodes that only vote.
func (c *Cluster) AddWitnesses(ctx context.Context, names ...string) error {
	options := c.Options
	options.Nodes += len(names)

	for i, node := range clusterFile(options).Nodes[c.Nodes:] {
		node.Roles, node.Replica, node.Chunks = []config.Role{config.RoleWitness}, config.Replica{}, nil
		c.file.Nodes = append(c.file.Nodes, node)

		err := c.addMachine(c.Nodes + i + 1)
		if err != nil {
			return err
		}
	}

	err := c.reconfigure(c.file)
	if err != nil {
		return err
	}

	for _, name := range names {
		err = c.Machine(name).hardware.flash(ctx, c.ConfigFile(name), "", false)
		if err != nil {
			return err
		}
	}

	return nil
}

// AddNodes creates that many machines like the first, powered off, and returns them.
func (c *Cluster) AddNodes(ctx context.Context, count int) ([]*Machine, error) {
	options, have := c.Options, len(c.Machines)
	options.Nodes = have + count
	c.file.Nodes = append(c.file.Nodes, clusterFile(options).Nodes[have:]...)

	for i := range count {
		if err := c.addMachine(have + i + 1); err != nil {
			return nil, err
		}
	}

	if err := c.reconfigure(c.file); err != nil {
		return nil, err
	}

	for _, m := range c.Machines[have:] {
		if err := m.hardware.flash(ctx, c.ConfigFile(m.Name), c.Antlerctl, c.hasReplicaDisk(m)); err != nil {
			return nil, err
		}
	}

	return c.Machines[have:], nil
}

// RemoveMetadataRole makes the machines nodes that neither hold metadata nor vote.
func (c *Cluster) RemoveMetadataRole(machines ...*Machine) error {
	for _, m := range machines {
		node := c.node(m)
		node.Roles, node.Replica = slices.DeleteFunc(node.Roles, func(r config.Role) bool { return r == config.RoleMetadata }), config.Replica{}
	}

	return c.reconfigure(c.file)
}

// MetadataNodes returns the machines to which the cluster file gives the metadata role.
func (c *Cluster) MetadataNodes() []*Machine {
	return slices.DeleteFunc(slices.Clone(c.Machines), func(m *Machine) bool { return !slices.Contains(c.node(m).Roles, config.RoleMetadata) })
}

// RemoveVotes turns witnesses into non-voting members.
func (c *Cluster) RemoveVotes(witnesses ...*Machine) error {
	for _, m := range witnesses {
		node := c.node(m)
		node.Roles[slices.Index(node.Roles, config.RoleWitness)] = config.RoleMetalogger
	}

	return c.reconfigure(c.file)
}

// MoveReplica swaps the roles of a metadata node and a powered-off witness, and attaches a blank replica disk to the
// former witness.
func (c *Cluster) MoveReplica(from, to *Machine) error {
	old, next := c.node(from), c.node(to)

	old.Roles[slices.Index(old.Roles, config.RoleMetadata)] = config.RoleWitness
	next.Roles[slices.Index(next.Roles, config.RoleWitness)] = config.RoleMetadata
	old.Replica, next.Replica = next.Replica, old.Replica

	plugged := to.replicaDisk()
	to.disks = append(to.disks, plugged)

	c.Logf("%s: attaching a blank disk", to.Name)

	err := blank(plugged.file, to.replica)
	if err != nil {
		return fmt.Errorf("attach a disk to %s: %w", to.Name, err)
	}

	return c.reconfigure(c.file)
}

// SetAddress assigns the machine the addresses in has, of which known is the one that the other nodes use.
func (c *Cluster) SetAddress(m *Machine, known netip.Prefix, has ...netip.Prefix) error {
	node := c.node(m)
	node.Address, node.Network.Addresses = known.Addr(), has

	return c.reconfigure(c.file)
}

// SetFloatingAddress changes the cluster's floating IPv4 address. Mixed workloads keep probing FloatingAddress.
func (c *Cluster) SetFloatingAddress(address netip.Prefix) error {
	c.file.Floating[0] = address

	return c.reconfigure(c.file)
}

// ScheduleBackups sets the schedule of metadata backups. The zero value disables them.
func (c *Cluster) ScheduleBackups(backup config.Backup) error {
	c.file.Metadata.Backup = backup

	return c.reconfigure(c.file)
}

func (c *Cluster) node(m *Machine) *gen.Node { return &c.file.Nodes[slices.Index(c.Machines, m)] }
