package config_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
)

const clusterFile = `
name: home
floating: [10.5.0.250/24]
nodes:
- {name: n1, address: 10.5.0.1, roles: [metadata, chunkserver, client], replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n2, address: 10.5.0.2, roles: [metadata, chunkserver, client], replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}
- {name: n3, address: 10.5.0.3, roles: [witness, chunkserver, metalogger, client], chunks: [{path: /var/lib/antler/chunks}]}
`

func now() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }

func generated(t *testing.T) *gen.Files {
	t.Helper()

	file, err := gen.ParseClusterFile([]byte(clusterFile))
	require.NoError(t, err)

	secrets, err := gen.NewSecrets(file.Name, now())
	require.NoError(t, err)

	files, err := gen.Generate(file, secrets, now())
	require.NoError(t, err)

	return files
}

// node returns a fresh configuration of n1, which the test may modify.
func node(t *testing.T) *config.Config { return generated(t).Nodes[0] }

func prefixes(texts ...string) []netip.Prefix {
	out := make([]netip.Prefix, 0, len(texts))

	for _, text := range texts {
		out = append(out, netip.MustParsePrefix(text))
	}

	return out
}

func TestValidateRejectsInvalidSettings(t *testing.T) {
	for _, tc := range []struct {
		name   string
		mutate func(*config.Config)
		want   []string
	}{
		{"version", func(c *config.Config) { c.Version = 2 }, []string{
			"version: 2 is not a supported format version: use 1",
		}},
		{"cluster name", func(c *config.Config) { c.Cluster.Name = "My Home" }, []string{
			`cluster.name: "My Home" is not a valid name: use 1 to 63 lower-case letters, digits and '-'`,
		}},
		{"cluster id", func(c *config.Config) { c.Cluster.ID = "17" }, []string{
			"cluster.id: \"17\" is not a UUID: use the file that `antlerctl gen config` generated",
		}},
		{"kubernetes settings while disabled", func(c *config.Config) { c.Cluster.Kubernetes.MaxVolumes = 3 }, []string{
			"cluster.kubernetes: has settings but is not enabled: set enabled: true, or remove the settings",
		}},
		{"kubernetes", func(c *config.Config) {
			c.Cluster.Kubernetes = config.Kubernetes{Enabled: true, KubeletDir: "/var/lib/../kubelet", MaxVolumes: -1, Kubeconfig: "admin.conf"}
		}, []string{
			`cluster.kubernetes.kubeletDir: "/var/lib/../kubelet" is not a clean absolute path: use kubelet's --root-dir, for example /var/lib/kubelet`,
			"cluster.kubernetes.maxVolumes: -1 is negative: use 0 for no limit",
			`cluster.kubernetes.kubeconfig: "admin.conf" is not a clean absolute path: use the file's path on the metadata nodes, ` +
				"for example /etc/rancher/k3s/k3s.yaml, or omit the key",
		}},
		{"kubelet directory in the state directory", func(c *config.Config) {
			c.Cluster.Kubernetes = config.Kubernetes{Enabled: true, KubeletDir: "/var/lib/antler/mnt"}
		}, []string{
			"cluster.kubernetes.kubeletDir: /var/lib/antler/mnt overlaps antlerd's state directory: use kubelet's --root-dir, for example /var/lib/kubelet",
		}},
		{"kubelet's directory too long for a socket", func(c *config.Config) {
			c.Cluster.Kubernetes = config.Kubernetes{Enabled: true, KubeletDir: "/" + strings.Repeat("k", 62)}
		}, []string{
			"cluster.kubernetes.kubeletDir: is too long for a socket path (63 bytes): use a path of at most 62 bytes",
		}},
		{"dead-node timeout too short", func(c *config.Config) {
			c.Cluster.Kubernetes = config.Kubernetes{Enabled: true, DeadNode: config.DeadNode{Release: true, After: 39 * time.Second}}
		}, []string{
			"cluster.kubernetes.deadNode.after: 39s is outside the range 40s..1h0m0s: omit the key for the default of 1m0s; a node self-fences 20s earlier",
		}},
		{"dead-node taint without release", func(c *config.Config) {
			c.Cluster.Kubernetes = config.Kubernetes{Enabled: true, DeadNode: config.DeadNode{Taint: true}}
		}, []string{
			"cluster.kubernetes.deadNode: has settings but release is off: set release: true, or remove the settings",
		}},
		{"kubernetes without clients", func(c *config.Config) {
			c.Cluster.Kubernetes.Enabled = true
			for i := range c.Cluster.Nodes {
				c.Cluster.Nodes[i].Roles = slices.DeleteFunc(c.Cluster.Nodes[i].Roles, func(r config.Role) bool { return r == config.RoleClient })
			}
		}, []string{
			"cluster.kubernetes: no node has the role client, so no pod could mount a volume: add the role to the nodes that run kubelet",
		}},
		{"backup without a schedule", func(c *config.Config) { c.Cluster.Metadata.Backup.Directory = "/srv/backup" }, []string{
			"cluster.metadata.backup.every: 0s is less than 1m0s: set an interval such as 1h, or remove the backup section",
			"cluster.metadata.backup.keep: 0 is outside the range 1..10000: set the number of backups to retain, for example 24",
		}},
		{"backup directory on MooseFS", func(c *config.Config) {
			c.Cluster.Metadata.Backup = config.Backup{Directory: "/var/lib/antler/mnt/backup", Every: time.Hour, Keep: 24}
		}, []string{
			"cluster.metadata.backup.directory: /var/lib/antler/mnt/backup is on the MooseFS file system that it backs up: " +
				"use a directory on another disk, for example /var/lib/antler/backups",
		}},
		{"path as the backup volume", func(c *config.Config) {
			c.Cluster.Metadata.Backup = config.Backup{Volume: "/volumes/backups", Every: time.Hour, Keep: 24}
		}, []string{
			"cluster.metadata.backup.volume: \"/volumes/backups\" is not a valid volume name: use a name from `antlerctl volume list`",
		}},
		{"relative backup directory", func(c *config.Config) {
			c.Cluster.Metadata.Backup = config.Backup{Directory: "../backup", Every: time.Hour, Keep: 24}
		}, []string{
			`cluster.metadata.backup.directory: "../backup" is not a clean absolute path: use, for example, /var/lib/antler/backups`,
		}},
		{"chunk store in the state directory", func(c *config.Config) { c.Node.Chunks = []config.ChunkStore{{Path: "/var/lib/antler/mnt"}} }, []string{
			"node.chunks[0].path: /var/lib/antler/mnt is reserved for antlerd: use /var/lib/antler/chunks or a directory below it",
		}},
		{"disk and its partition", func(c *config.Config) {
			c.Node.Replica.Device = "/dev/disk/by-id/usb-A-part1"
			c.Node.Chunks = []config.ChunkStore{{Device: "/dev/disk/by-id/usb-A"}, {Device: "/dev/disk/by-id/usb-A2"}, {Device: "/dev/nvme0n1p2"}, {Device: "/dev/nvme0n1"}}
		}, []string{
			"node.chunks[0]: /dev/disk/by-id/usb-A and /dev/disk/by-id/usb-A-part1 (node.replica.device) are a disk and one of its partitions: use separate partitions",
			"node.chunks[3]: /dev/nvme0n1 and /dev/nvme0n1p2 (node.chunks[2]) are a disk and one of its partitions: use separate partitions",
		}},
		{"network and broadcast addresses", func(c *config.Config) {
			c.Cluster.Floating = prefixes("10.5.0.255/24")
			c.Cluster.Nodes[2].Address = netip.MustParseAddr("10.5.0.0")
		}, []string{
			"cluster.floating[0]: 10.5.0.255/24 is the network or broadcast address: use a free host address",
			"cluster.nodes[2].address: 10.5.0.0 is the network or broadcast address of 10.5.0.255/24: correct the address or the prefix length",
		}},
		{"floating address is the gateway", func(c *config.Config) {
			c.Cluster.Floating = prefixes("10.5.0.254/24")
			c.Node.Network = config.Network{Addresses: prefixes("10.5.0.1/24"), Gateway: netip.MustParseAddr("10.5.0.254")}
		}, []string{
			"cluster.floating[0]: 10.5.0.254 is the gateway or a name server of n1: use a free address",
		}},
		{"even voters", func(c *config.Config) {
			c.Cluster.Nodes[2].Roles = []config.Role{config.RoleChunkserver}
		}, []string{
			"cluster.nodes: 2 voters (n1, n2) are an even number, so an even split leaves neither half with a quorum: " +
				"add the role witness to one more node, or remove it from one (metadata nodes and witnesses vote)",
		}},
		{"duplicate name", func(c *config.Config) { c.Cluster.Nodes[2].Name = "n2" }, []string{
			`cluster.nodes[2].name: "n2" is already the name of cluster.nodes[1]: use a unique value for each node`,
		}},
		{"duplicate address", func(c *config.Config) { c.Cluster.Nodes[2].Address = c.Cluster.Nodes[1].Address }, []string{
			"cluster.nodes[2].address: 10.5.0.2 is already the address of cluster.nodes[1]: use a unique value for each node",
		}},
		{"unreachable address", func(c *config.Config) { c.Cluster.Nodes[2].Address = netip.MustParseAddr("127.0.0.1") }, []string{
			"cluster.nodes[2].address: 127.0.0.1 is not reachable from other nodes: use the node's IPv4 address",
		}},
		{"unknown role", func(c *config.Config) { c.Cluster.Nodes[2].Roles[3] = "cleint" }, []string{
			`cluster.nodes[2].roles[3]: unknown role "cleint": use one of [metadata witness chunkserver metalogger client]`,
		}},
		{"no roles", func(c *config.Config) {
			c.Cluster.Nodes = append(c.Cluster.Nodes, config.Member{Name: "n4", Address: netip.MustParseAddr("10.5.0.4")})
		}, []string{
			"cluster.nodes[3].roles: n4 has no roles: add one or more of [metadata witness chunkserver metalogger client]",
		}},
		{"metadata and witness", func(c *config.Config) {
			c.Cluster.Nodes[1].Roles = append(c.Cluster.Nodes[1].Roles, config.RoleWitness)
		}, []string{
			"cluster.nodes[1].roles: n2 is both metadata and witness: remove witness, because a metadata node already votes",
		}},
		{"one replica of three nodes", func(c *config.Config) {
			c.Cluster.Nodes[1].Roles[0] = config.RoleWitness
		}, []string{
			"cluster.nodes: only n1 has the role metadata, so failover is impossible: add the role to a second node, and witness to a third",
		}},
		{"three replicas", func(c *config.Config) {
			c.Cluster.Nodes[2].Roles[0] = config.RoleMetadata
		}, []string{
			"cluster.nodes: 3 nodes have the role metadata (n1, n2, n3), but DRBD 8.4 replicates to one peer only: " +
				"keep the role on two nodes, and make the others witness or chunkserver; or set metadata: {replication: raft}",
		}},
		{"floating address belongs to a node", func(c *config.Config) { c.Cluster.Floating = prefixes("10.5.0.2/24") }, []string{
			"cluster.floating[0]: 10.5.0.2 is the address of cluster.nodes[1]: use a free address, because a floating address moves between nodes",
		}},
		{"floating address outside the network", func(c *config.Config) { c.Cluster.Floating = prefixes("192.168.7.250/24") }, []string{
			"cluster.floating[0]: 192.168.7.250/24 is outside the network of n1 (10.5.0.1): " +
				"use a free address in the metadata nodes' network, with that network's prefix length",
		}},
		{"two floating addresses of one family", func(c *config.Config) {
			c.Cluster.Floating = prefixes("10.5.0.250/24", "fd00::250/64", "10.5.0.251/24")
		}, []string{
			"cluster.floating[2]: 10.5.0.251/24 has the same address family as 10.5.0.250/24: use at most one IPv4 and one IPv6 address",
		}},
		{"IPv6 floating outside the static network", func(c *config.Config) {
			c.Cluster.Floating = prefixes("fd00::250/64", "10.5.0.250/24")
			c.Node.Network = config.Network{Interface: "eth0", Addresses: prefixes("10.5.0.1/24", "fd01::1/64")}
		}, []string{
			"cluster.floating[0]: fd00::250/64 is outside every network of n1: use a free address in a network that the metadata nodes share",
		}},
		{"no floating", func(c *config.Config) { c.Cluster.Floating = nil }, []string{
			"cluster.floating: has no IPv4 address, which clients need to reach the active master: " +
				"add a free address in your network with its prefix length, such as 192.168.1.250/24",
		}},
		{"only an IPv6 floating address", func(c *config.Config) { c.Cluster.Floating = prefixes("fd00::250/64") }, []string{
			"cluster.floating: has no IPv4 address, which clients need to reach the active master: " +
				"add a free address in your network with its prefix length, such as 192.168.1.250/24",
		}},
		{"IPv6 node", func(c *config.Config) { c.Cluster.Nodes[2].Address = netip.MustParseAddr("fd00::3") }, []string{
			"cluster.nodes[2].address: fd00::3 is an IPv6 address, but MooseFS supports only IPv4: use the node's IPv4 address; only a node with no role but witness may use IPv6",
		}},
		{"network with host bits", func(c *config.Config) { c.Cluster.Networks = prefixes("10.5.0.1/24") }, []string{
			"cluster.networks[0]: 10.5.0.1/24 has host bits set: use 10.5.0.0/24",
		}},
		{"node cannot mount", func(c *config.Config) { c.Cluster.Networks = prefixes("10.5.0.0/31", "10.5.0.2/32") }, []string{
			"cluster.nodes[2].address: 10.5.0.3 is outside cluster.networks, so n3 could not mount: add its network to that list",
		}},
		{"too many copies", func(c *config.Config) { c.Cluster.Storage.Copies = 4 }, []string{
			"cluster.storage.copies: 4 copies need as many chunkservers, but the cluster has 3: add the role chunkserver to more nodes, or store fewer copies",
		}},
		{"copies out of range", func(c *config.Config) { c.Cluster.Storage.Copies = 10 }, []string{
			"cluster.storage.copies: 10 is outside the range 1..9: 2 is recommended",
		}},
		{"durability", func(c *config.Config) { c.Cluster.Storage.Durability = "fast" }, []string{
			`cluster.storage.durability: unknown durability "fast": use safe or lose-seconds-on-power-cut`,
		}},
		{"password", func(c *config.Config) { c.Cluster.Password = "a,b" }, []string{
			"cluster.password: is missing, or is not 12 to 64 letters, digits, '.', '_' and '-': use the file that `antlerctl gen config` generated",
		}},
		{"unknown self", func(c *config.Config) { c.Node.Name = "n9" }, []string{
			"node.name: \"n9\" is not a member of the cluster (n1, n2, n3): use the file that `antlerctl gen config` generated",
			`pki.cert: belongs to "n1", but this node is "n9": use this node's own file`,
		}},
		{"replica missing", func(c *config.Config) { c.Node.Replica.Device = "" }, []string{
			"node.replica.device: n1 has the role metadata but no replica device: specify an unused disk or partition of at least 128 MiB, or set metadata: {replication: raft}",
		}},
		{"replica relative", func(c *config.Config) { c.Node.Replica.Device = "vdb" }, []string{
			`node.replica.device: "vdb" is not a device path: use a stable path, such as /dev/disk/by-id/... or /dev/vdb`,
		}},
		{"replica escapes", func(c *config.Config) { c.Node.Replica.Device = "/dev/../etc/passwd" }, []string{
			`node.replica.device: "/dev/../etc/passwd" is not a device path: use a stable path, such as /dev/disk/by-id/... or /dev/vdb`,
		}},
		{"replica and chunks on one device", func(c *config.Config) { c.Node.Chunks[0].Device = "/dev/vdb" }, []string{
			"node.chunks[0]: /dev/vdb is already used by node.replica.device: use each device or path only once",
		}},
		{"chunk store with both", func(c *config.Config) { c.Node.Chunks[0].Path = "/srv" }, []string{
			"node.chunks[0]: needs exactly one of device and path: set one of them",
		}},
		{"chunk store with none", func(c *config.Config) { c.Node.Chunks[0].Device = "" }, []string{
			"node.chunks[0]: needs exactly one of device and path: set one of them",
		}},
		{"no chunk store", func(c *config.Config) { c.Node.Chunks = nil }, []string{
			"node.chunks: n1 has the role chunkserver but no chunk store: add a device or a path",
		}},
		{"network without own address", func(c *config.Config) {
			c.Node.Network = config.Network{MAC: "52:54:00:00:00:01", Addresses: prefixes("10.5.0.9/24")}
		}, []string{
			"node.network.addresses: does not include the cluster address of n1, 10.5.0.1: add it",
		}},
		{"network", func(c *config.Config) {
			c.Node.Network = config.Network{MAC: "x", Interface: "eth0", Addresses: prefixes("10.5.0.1/24"), Gateway: netip.MustParseAddr("10.6.0.1")}
		}, []string{
			"node.network: has both mac and interface: remove one",
			`node.network.mac: "x" is not a MAC address: use, for example, 52:54:00:12:34:56`,
			"node.network.gateway: 10.6.0.1 is outside the networks of the addresses: correct the gateway or the prefix length",
		}},
		{"network with only name servers", func(c *config.Config) {
			c.Node.Network = config.Network{DNS: []netip.Addr{netip.MustParseAddr("10.5.0.254")}}
		}, []string{
			"node.network.addresses: is empty: add an address with its prefix length, or set dhcp: true",
		}},
		{"time servers", func(c *config.Config) {
			c.Node.Network = config.Network{Interface: "eth0", Addresses: prefixes("10.5.0.1/24"), NTP: []string{"10.5.0.254", "a b", ""}}
		}, []string{
			`node.network.ntp[1]: "a b" is not the address or name of a server: use, for example, 192.168.1.1`,
			`node.network.ntp[2]: "" is not the address or name of a server: use, for example, 192.168.1.1`,
		}},
		{"no keys", func(c *config.Config) { c.PKI = config.PKI{} }, []string{
			"pki.ca: is missing or is not PEM: use the file that `antlerctl gen config` generated",
			"pki.cert: is missing or is not PEM: use the file that `antlerctl gen config` generated",
		}},
		{"truncated certificate", func(c *config.Config) { c.PKI.Cert = c.PKI.Cert[:200] }, []string{
			"pki.cert: is missing or is not PEM: use the file that `antlerctl gen config` generated",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := node(t)
			require.NoError(t, cfg.Validate(now()))
			tc.mutate(cfg)
			require.Equal(t, tc.want, problems(t, cfg.Validate(now())))
		})
	}
}

func problems(t *testing.T, err error) []string {
	t.Helper()

	var all config.Problems

	require.ErrorAs(t, err, &all)

	out := make([]string, 0, len(all))

	for _, problem := range all {
		out = append(out, problem.String())
	}

	return out
}

func TestValidateRejectsInvalidCertificates(t *testing.T) {
	files := generated(t)
	other := generated(t)

	const again = ": run `antlerctl gen config` again with the cluster's ca.yaml and apply the node's new file"

	for _, tc := range []struct {
		name   string
		mutate func(*config.PKI)
		at     time.Time
		want   []string
	}{
		{"another cluster's CA", func(p *config.PKI) { p.CA = other.Nodes[0].PKI.CA }, now(), []string{
			`pki.cert: was not signed by this cluster's CA "antler home"; its issuer is "antler home"` + again,
		}},
		{"another node's certificate", func(p *config.PKI) { *p = files.Nodes[1].PKI }, now(), []string{
			`pki.cert: belongs to "n2", but this node is "n1": use this node's own file`,
		}},
		{"mismatched key", func(p *config.PKI) { p.Key = other.Nodes[0].PKI.Key }, now(), []string{
			"pki.key: does not match the certificate of \"n1\": use the file that `antlerctl gen config` generated",
		}},
		{"without a key", func(p *config.PKI) { p.Key = "" }, now(), []string{
			"pki.key: is missing or is not PEM: use the file that `antlerctl gen config` generated",
		}},
		{"expired", func(*config.PKI) {}, now().AddDate(6, 0, 0), []string{
			"pki.cert: expired on 2031-02-28" + again,
		}},
		{"not yet valid", func(*config.PKI) {}, time.Date(1970, 1, 1, 0, 0, 0, 0, time.UTC), []string{
			"pki.cert: is not valid before 2025-01-01, but this node's date is 1970-01-01: set the clock",
			"pki.ca: is not valid before 2025-01-01, but this node's date is 1970-01-01: set the clock",
		}},
		{"client certificate", func(p *config.PKI) { p.Cert, p.Key = files.Admin.Cert, files.Admin.Key }, now(), []string{
			`pki.cert: belongs to "admin", but this node is "n1": use this node's own file`,
		}},
		{"node certificate as the CA", func(p *config.PKI) { p.CA = p.Cert }, now(), []string{
			"pki.ca: the certificate of \"n1\" is not a CA certificate: use the file that `antlerctl gen config` generated",
			`pki.cert: was not signed by this cluster's CA "n1"; its issuer is "antler home"` + again,
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := *files.Nodes[0]
			tc.mutate(&cfg.PKI)
			require.Equal(t, tc.want, problems(t, cfg.Validate(tc.at)))
		})
	}
}

func TestValidateReportsAllProblems(t *testing.T) {
	cfg := node(t)
	cfg.Version = 0
	cfg.Cluster.Storage.Copies = 0
	cfg.Node.Replica.Device = ""

	err := cfg.Validate(now())
	require.Len(t, problems(t, err), 3)
	require.True(t, strings.HasPrefix(err.Error(), "refused for 3 reasons:\n  version: "), err)
}

func TestProblemsNeverQuoteSecrets(t *testing.T) {
	cfg := node(t)
	cfg.Cluster.Password = "very, secret"
	cfg.PKI.Key = cfg.PKI.Key[:100]

	text := cfg.Validate(now()).Error()
	require.NotContains(t, text, "secret,")
	require.NotContains(t, text, "very")
	require.NotContains(t, text, cfg.PKI.Key[40:90])
}

func TestConfigRoundTripsThroughYAML(t *testing.T) {
	cfg := node(t)
	cfg.Node.Network = config.Network{
		Interface: "eth0",
		Addresses: prefixes("10.5.0.1/24"),
		Gateway:   netip.MustParseAddr("10.5.0.254"),
		DNS:       []netip.Addr{netip.MustParseAddr("fd00::53")},
		NTP:       []string{"fd00::123"},
	}

	raw, err := yaml.Marshal(cfg)
	require.NoError(t, err)

	loaded, err := config.Load(raw)
	require.NoError(t, err)
	require.Equal(t, cfg, loaded)
}
