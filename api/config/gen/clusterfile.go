package gen

import (
	"net/netip"
	"slices"

	"antler/api/config"
)

// ClusterFile is the operator's description of a cluster, and the input of `antlerctl gen config`.
type ClusterFile struct {
	// Name is the cluster's display name, which also appears in the CA certificate: 1 to 63 lower-case letters, digits
	// and hyphens, with no hyphen at either end. Required.
	Name string `yaml:"name"`
	// Floating lists the virtual IP addresses of the active master, with prefix length, such as `192.168.1.250/24`. One
	// IPv4 address is required and one IPv6 address is optional. Each must be an unused address in the metadata nodes'
	// network.
	Floating []netip.Prefix `yaml:"floating"`
	// Networks lists the networks from which MooseFS clients may mount, without host bits. They must include the
	// address of every `client` and `metadata` node. Default: the networks of the floating addresses and of the nodes'
	// static addresses, plus any node address outside those.
	Networks []netip.Prefix `yaml:"networks"`
	// Storage sets the defaults for new data and the durability of metadata.
	Storage Storage `yaml:"storage"`
	// Metadata configures the replication engine, backups, restores and followers.
	Metadata config.Metadata `yaml:"metadata"`
	// Kubernetes configures the CSI driver and the provisioner. Both are disabled by default.
	Kubernetes config.Kubernetes `yaml:"kubernetes"`
	// Nodes lists all members, at most 500. With `raft` replication, one, three or five must have the `metadata`
	// role. With `drbd`, exactly two must (one in a single-node cluster), and the number of voters must be odd.
	Nodes []Node `yaml:"nodes" form:"members"`

	// source is nil unless the value was read from a file.
	source *config.Source
}

// Storage is config.Storage with optional fields.
type Storage struct {
	// Copies is the default number of copies of each chunk (the MooseFS goal), each on a different chunkserver. Range:
	// 1 to 9, and at most the number of chunkservers. Default: 2, or 1 with a single chunkserver.
	Copies *int `yaml:"copies"`
	// TrashTime is how long a deleted file stays in the MooseFS trash, in seconds or as a duration such as `7d`,
	// rounded up to whole hours. 0 disables the trash, and MooseFS can store at most 65535 hours. Default: 86400.
	TrashTime *int `yaml:"trashTime" form:"seconds"`
	// Durability selects when a metadata operation is acknowledged. `safe`, the default, waits until it is written to
	// both replicas. `lose-seconds-on-power-cut` does not wait, so the last operations are lost if the active node
	// loses power. With `raft` replication, metadata is always safe, and this key only decides whether chunkservers flush.
	Durability config.Durability `yaml:"durability"`
}

// Node describes one member and its own settings.
type Node struct {
	// Name is the node's unique name: 1 to 63 lower-case letters, digits and hyphens, with no hyphen at either end.
	// `ca`, `admin` and `reader` are reserved. Required.
	Name string `yaml:"name"`
	// Address is the unique IP address at which other nodes reach this one. It must be IPv4, unless the node's only
	// role is `witness`. Required.
	Address netip.Addr `yaml:"address"`
	// Roles lists the node's roles. `metadata` nodes and `witness` nodes vote, and a node cannot be both. Set it on all
	// nodes or on none. Default: nodes with `chunks` are `chunkserver`, and all are `metalogger` and `client`. With
	// `drbd`, the first two are `metadata` and the third is `witness`. With `raft`, the first three are `metadata`, or
	// the first one if there are fewer.
	Roles []config.Role `yaml:"roles"`
	// Replica configures the metadata replica. Only `metadata` nodes may set it, and with `drbd` replication they must.
	Replica config.Replica `yaml:"replica"`
	// Chunks lists the chunk stores, each with either `path` or `device`. At least one is required on `chunkserver`
	// nodes, and none is allowed on others.
	Chunks []config.ChunkStore `yaml:"chunks"`
	// Network configures the network on the appliance image. Default: DHCP on the wired port. Leave it empty on other
	// systems, such as Talos.
	Network config.Network `yaml:"network"`
	// USB configures USB disks on the appliance image. It is not allowed on Talos.
	USB config.USB `yaml:"usb,omitempty"`
	// K3s configures k3s on the appliance image. It is disabled by default, and not allowed on Talos.
	K3s config.K3s `yaml:"k3s"`
	// Debug holds options for tests and troubleshooting.
	Debug config.Debug `yaml:"debug"`
}

// ParseClusterFile decodes a cluster file. An unknown key is an error.
func ParseClusterFile(raw []byte) (*ClusterFile, error) {
	file := &ClusterFile{}

	source, err := config.Read(raw, file)
	if err != nil {
		return nil, err
	}

	file.source = source

	return file, nil
}

// members returns the cluster's members. If no node has roles, it assigns the default ones.
func (f *ClusterFile) members() []config.Member {
	useDefaults := !slices.ContainsFunc(f.Nodes, func(n Node) bool { return len(n.Roles) > 0 })

	out := make([]config.Member, 0, len(f.Nodes))

	for i, n := range f.Nodes {
		roles := n.Roles
		if useDefaults {
			roles = f.defaultRoles(i)
		}

		out = append(out, config.Member{Name: n.Name, Address: n.Address, Roles: roles})
	}

	return out
}

func (f *ClusterFile) defaultRoles(i int) []config.Role {
	var roles []config.Role

	voters := []config.Role{config.RoleMetadata, config.RoleMetadata, config.RoleWitness}

	if f.Metadata.Replication == config.ReplicationRaft {
		voters[2] = config.RoleMetadata

		if len(f.Nodes) < len(voters) {
			voters = voters[:1]
		}
	}

	if i < len(voters) {
		roles = append(roles, voters[i])
	}

	if len(f.Nodes[i].Chunks) > 0 {
		roles = append(roles, config.RoleChunkserver)
	}

	return append(roles, config.RoleMetalogger, config.RoleClient)
}

// networks returns the configured networks, or else derives them from the floating and node addresses.
func (f *ClusterFile) networks() []netip.Prefix {
	if len(f.Networks) > 0 {
		return f.Networks
	}

	var out []netip.Prefix

	seen := map[netip.Prefix]bool{}

	add := func(p netip.Prefix) {
		if p.IsValid() && !seen[p.Masked()] {
			seen[p.Masked()] = true
			out = append(out, p.Masked())
		}
	}

	for _, floating := range f.Floating {
		add(floating)
	}

	for _, n := range f.Nodes {
		for _, address := range n.Network.Addresses {
			add(address)
		}
	}

	for _, n := range f.Nodes {
		contains := func(p netip.Prefix) bool { return p.Contains(n.Address) }
		if n.Address.IsValid() && !slices.ContainsFunc(out, contains) {
			add(netip.PrefixFrom(n.Address, n.Address.BitLen()))
		}
	}

	return out
}

func (f *ClusterFile) storage(members []config.Member) config.Storage {
	out := config.Storage{
		Copies:     config.DefaultCopies,
		TrashTime:  config.DefaultTrashTime,
		Durability: config.DurabilitySafe,
	}

	if len((config.Cluster{Nodes: members}).WithRole(config.RoleChunkserver)) == 1 {
		out.Copies = 1
	}

	if f.Storage.Copies != nil {
		out.Copies = *f.Storage.Copies
	}

	if f.Storage.TrashTime != nil {
		out.TrashTime = *f.Storage.TrashTime
	}

	if f.Storage.Durability != "" {
		out.Durability = f.Storage.Durability
	}

	return out
}
