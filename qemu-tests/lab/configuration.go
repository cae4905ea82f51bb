package lab

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/qemu-tests/lab/native"
)

// flash generates the configuration as `antlerctl gen config` does, and creates the disks.
func (c *Cluster) flash(ctx context.Context) error {
	err := c.generateConfig(ctx)
	if err != nil {
		return err
	}

	suffix := ""
	if c.Image.talos {
		suffix = ".talos"
	}

	for _, m := range c.Machines {
		err = m.hardware.flash(ctx, c.ConfigFile(m.Name+suffix), c.Antlerctl, c.hasReplicaDisk(m))
		if err != nil {
			return err
		}
	}

	return nil
}

// generateConfig writes the first configuration of all machines, with new secrets.
func (c *Cluster) generateConfig(ctx context.Context) error {
	if c.ConfigGenerator != "" {
		return c.runConfigGenerator(ctx)
	}

	secrets, err := gen.NewSecrets("lab", time.Now())
	if err != nil {
		return err
	}

	files, err := c.configure(clusterFile(c.Options), secrets)
	if err != nil || !c.Image.talos {
		return err
	}

	return c.configureTalos(files)
}

// runConfigGenerator runs `antlerctl gen config`, and points the administrator's configuration at the forwarded ports.
func (c *Cluster) runConfigGenerator(ctx context.Context) error {
	c.file = clusterFile(c.Options)
	path := filepath.Join(c.Dir, "cluster.yaml")

	content, err := yaml.Marshal(c.file)
	if err != nil {
		return fmt.Errorf("encode the cluster file: %w", err)
	}

	err = os.WriteFile(path, content, 0o644)
	if err != nil {
		return err
	}

	_, err = c.CLI(c.ConfigGenerator).Run(ctx, "gen", "config", path, "-o", filepath.Join(c.Dir, "config"))
	if err != nil {
		return err
	}

	c.Admin, err = config.LoadClient(c.ConfigFile("admin"))
	if err != nil {
		return err
	}

	c.Admin.Endpoints = c.endpoints()

	return gen.WriteClient(c.ConfigFile("admin"), c.Admin)
}

// endpoints returns the host's ports that are forwarded to the nodes' APIs.
func (c *Cluster) endpoints() []config.Endpoint {
	var endpoints []config.Endpoint
	for _, m := range c.Machines {
		endpoints = append(endpoints, config.Endpoint{Node: m.Name, Address: fmt.Sprintf("127.0.0.1:%d", m.APIPort)})
	}

	return endpoints
}

// configure writes the configuration of all machines.
func (c *Cluster) configure(file *gen.ClusterFile, secrets *gen.Secrets) (*gen.Files, error) {
	files, err := gen.Generate(file, secrets, time.Now())
	if err != nil {
		return nil, err
	}

	files.Admin.Endpoints = c.endpoints()
	c.file, c.Admin = file, files.Admin

	_, err = files.Write(filepath.Join(c.Dir, "config"))

	return files, err
}

// ConfigFile returns the path of a node's configuration, or of the client configuration for the name "admin".
func (c *Cluster) ConfigFile(name string) string {
	return filepath.Join(c.Dir, "config", name+".yaml")
}

// ReplicaMount is where a machine mounts the disk of Options.ReplicaDisk.
const ReplicaMount = "/var/lib/replica"

// hasReplicaDisk reports whether a new machine has a disk for the metadata alone.
func (c *Cluster) hasReplicaDisk(m *Machine) bool {
	return c.ReplicaDisk || c.Engine == config.ReplicationDRBD && m.index <= 2
}

// MetadataDisk returns the serial of the disk that holds a metadata node's replica.
func (c *Cluster) MetadataDisk() string {
	if c.hasReplicaDisk(c.Machines[0]) {
		return "replica"
	}

	return "chunks"
}

// replicaDevice returns the udev path of Machine.replicaDisk.
func replicaDevice(options Options) string {
	switch {
	case options.Image.talos:
		return "/dev/disk/by-id/virtio-replica"
	case options.Caches:
		return "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_replica"
	}

	return "/dev/disk/by-id/nvme-QEMU_NVMe_Ctrl_replica"
}

func clusterFile(options Options) *gen.ClusterFile {
	file := &gen.ClusterFile{
		Name:       "lab",
		Storage:    gen.Storage{Durability: options.Durability},
		Metadata:   config.Metadata{Backup: options.Backup},
		Kubernetes: options.Kubernetes,
		Floating: []netip.Prefix{
			netip.MustParsePrefix(FloatingAddress + "/24"), netip.MustParsePrefix("fd77::10/64"),
		},
		Networks: []netip.Prefix{netip.MustParsePrefix("10.77.0.0/24"), netip.MustParsePrefix("fd77::/64")},
	}

	for i := 1; i <= options.Nodes; i++ {
		node := gen.Node{
			Name:    fmt.Sprintf("n%d", i),
			Address: netip.MustParseAddr(address(i)),
			Roles:   []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleMetalogger, config.RoleClient},
			Replica: config.Replica{Device: replicaDevice(options)},
			Chunks:  []config.ChunkStore{{Device: "/dev/disk/by-id/virtio-chunks"}},
		}

		// On Talos, the console and the network belong to Talos.
		if !options.Image.talos {
			node.Debug = config.Debug{ConsoleShell: true}
			node.Network = config.Network{MAC: mac(i), Addresses: []netip.Prefix{
				netip.MustParsePrefix(address(i) + "/24"), netip.MustParsePrefix(fmt.Sprintf("fd77::1%d/64", i)),
			}}
		}

		if options.OnePort {
			node.Network.MAC = ""
		}

		if options.Image.Native() {
			node.Chunks[0].Device = native.DevicePath("chunks")
		}

		switch {
		case options.Engine == config.ReplicationRaft:
			node.Roles, node.Replica = []config.Role{config.RoleMetadata, config.RoleChunkserver, config.RoleClient}, config.Replica{}
		case i == 3:
			node.Roles[0], node.Replica = config.RoleWitness, config.Replica{}
		}

		if options.ReplicaDisk {
			node.Replica.Path = ReplicaMount + "/metadata"
		}

		file.Nodes = append(file.Nodes, node)
	}

	// The file of a DRBD cluster names no engine, so that the last release can read it.
	if options.Engine == config.ReplicationRaft {
		file.Metadata.Replication = options.Engine
	}

	if options.Edit != nil {
		options.Edit(file)
	}

	return file
}
