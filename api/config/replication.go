package config

import (
	"cmp"
	"fmt"
	"slices"

	"antler/api/constants"
)

// Replication is the engine that replicates the metadata.
type Replication string

// Replication engines.
const (
	// ReplicationDRBD mirrors a block device between two metadata nodes, and needs a witness. It is the default.
	ReplicationDRBD Replication = "drbd"
	// ReplicationRaft commits the changelog through Raft, to a directory on each of one, three or five metadata nodes.
	ReplicationRaft Replication = "raft"
)

// Values implements Enum.
func (Replication) Values() []string {
	return []string{string(ReplicationDRBD), string(ReplicationRaft)}
}

// Replication returns the cluster's replication engine, or its default.
func (c Cluster) Replication() Replication { return cmp.Or(c.Metadata.Replication, ReplicationDRBD) }

// VotersAreReplicas reports whether the metadata is replicated by the Raft log itself. Each voter is then a replica, and
// a node gains or loses both with `antlerctl voters`.
func (c Cluster) VotersAreReplicas() bool { return c.Replication() == ReplicationRaft }

// ReplicaLocation is where a metadata node of the raft engine keeps its replica. At most one field is set.
type ReplicaLocation struct {
	// Path is the replica's directory.
	Path string
	// Device is the chunk device that holds the replica, in constants.ReplicaSubdir at its root.
	Device string
}

// String describes the location in a message.
func (l ReplicaLocation) String() string {
	if l.Device != "" {
		return "the chunk disk " + l.Device
	}

	return l.Path
}

// ReplicaLocation returns replica.path, or else the first chunk device that is not imported, or else
// constants.ReplicaDir. It returns the zero value if the node keeps no replica in a directory.
func (c *Config) ReplicaLocation() ReplicaLocation {
	if c.Cluster.Replication() != ReplicationRaft || !c.Self().Has(RoleMetadata) {
		return ReplicaLocation{}
	}

	disk := slices.IndexFunc(c.Node.Chunks, func(store ChunkStore) bool { return store.Device != "" && !store.Import })
	if c.Node.Replica.Path == "" && disk >= 0 {
		return ReplicaLocation{Device: c.Node.Chunks[disk].Device}
	}

	return ReplicaLocation{Path: cmp.Or(c.Node.Replica.Path, constants.ReplicaDir)}
}

const raftHint = "set metadata: {replication: raft}"

func (c Cluster) validateReplication(p *Problems) {
	switch engine := c.Replication(); engine {
	case ReplicationDRBD:
		c.validateVoters(p)
	case ReplicationRaft:
		c.validateRaftVoters(p)
	default:
		p.add("cluster.metadata.replication", fmt.Sprintf("unknown engine %q", engine), fmt.Sprintf("use %s or %s", ReplicationDRBD, ReplicationRaft))
	}
}

// validateRaftVoters checks that there are one, three or five voters, and that each holds the metadata.
func (c Cluster) validateRaftVoters(p *Problems) {
	const path = "cluster.nodes"

	for i, m := range c.Nodes {
		if m.Has(RoleWitness) && !m.Has(RoleMetadata) {
			p.add(index(path, i)+".roles", m.Name+" is a witness, but with raft replication every voter holds the metadata",
				"replace witness with metadata, or remove it")
		}
	}

	switch metadata := c.WithRole(RoleMetadata); len(metadata) {
	case 1, 3, 5:
	case 0:
		p.add(path, "no node has the role metadata, so the master cannot run", "add the role to one, three or five nodes")
	case 2, 4:
		p.add(path, fmt.Sprintf("%d nodes have the role metadata (%s), so an even split leaves neither half with a quorum", len(metadata), joinNames(metadata)),
			"give the role to one, three or five nodes")
	default:
		p.add(path, fmt.Sprintf("%d nodes have the role metadata (%s), but raft replication supports at most five", len(metadata), joinNames(metadata)),
			"keep the role on three or five nodes")
	}
}

// validateReplicaPath checks the replica of a node in a cluster with the raft engine.
func (c *Config) validateReplicaPath(p *Problems, self Member) {
	const path = "node.replica.path"

	if c.Node.Replica.Device != "" {
		p.add("node.replica.device", "is not used by raft replication, which keeps the metadata in a directory",
			"remove it; to use the device for chunks and metadata, list it first in chunks")
	}

	switch dir := c.Node.Replica.Path; {
	case dir == "":
	case !self.Has(RoleMetadata):
		p.add(path, self.Name+" does not have the role metadata and needs no replica", "remove the replica, or add the role")
	case !isPath(dir):
		p.add(path, fmt.Sprintf("%q is not a clean absolute path", dir), "use, for example, "+constants.ReplicaDir)
	case isDevice(dir) && !memoryDevice.MatchString(dir):
		p.add(path, dir+" names a device, not a directory", "list the device first in chunks and omit the replica, or use a directory")
	case isWithin(dir, constants.StateDir) && !isWithin(dir, constants.ReplicaDir):
		p.add(path, dir+" is reserved for antlerd", "use "+constants.ReplicaDir+" or a directory below it")
	case slices.Contains(sharedDirs, dir):
		p.add(path, dir+" is a system directory", "use a directory of its own, such as "+constants.ReplicaDir)
	default:
		c.validateReplicaOverlap(p, dir)
	}

	if dir, backup := c.ReplicaLocation().Path, c.Cluster.Metadata.Backup.Dir(); dir != "" && overlaps(dir, backup) && isPath(dir) {
		p.add(path, fmt.Sprintf("%s overlaps the backup directory %s, so the backups would be lost with the replica", dir, backup),
			"use separate directories")
	}
}

func (c *Config) validateReplicaOverlap(p *Problems, dir string) {
	for _, store := range c.Node.Chunks {
		if store.Path != "" && overlaps(dir, store.Path) {
			p.add("node.replica.path", fmt.Sprintf("%s overlaps the chunk store %s", dir, store.Path), "use separate directories, which may be on one disk")
		}
	}

	if kubelet := c.Cluster.Kubernetes.KubeletDir; kubelet != "" && overlaps(dir, kubelet) {
		p.add("node.replica.path", fmt.Sprintf("%s overlaps kubelet's directory %s", dir, kubelet), "use a directory of its own, such as "+constants.ReplicaDir)
	}
}

func overlaps(a, b string) bool { return isWithin(a, b) || isWithin(b, a) }
