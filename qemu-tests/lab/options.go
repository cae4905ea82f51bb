package lab

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/qemu-tests/lab/native"
)

// Options configure a cluster.
type Options struct {
	// Dir holds all files of the cluster. New deletes its previous contents.
	Dir string
	// Image is the image to boot, and decides which lab runs it. Agent is the path of the guest's client program; a
	// native image has its own.
	Image Image
	Agent string
	// Nodes is the number of machines: 1, 3 or, with the raft engine, 5. The default is 3.
	Nodes int
	// Engine is the replication engine. The default is raft for a native image, and otherwise the result of Engine.
	Engine config.Replication
	// Edit, if set, changes the cluster file before the configuration is generated from it.
	Edit func(*gen.ClusterFile)
	// Antlerctl is the binary that flashes the image to the machines' disks. If it is empty, the image is copied,
	// which is faster.
	Antlerctl string
	// ConfigGenerator is the antlerctl binary that generates the first configuration, such as an older version. If it is
	// empty, the lab generates the configuration in process.
	ConfigGenerator string
	// Loader is the boot loader that boots from the machines' disks, usually the constant Loader. If it is empty, QEMU
	// loads the image's kernel directly, which is faster.
	Loader string
	// Programs are made available in the machines next to the agent, in ProgramDir.
	Programs []string
	// Durability is the cluster's metadata durability. Empty selects the product's default.
	Durability config.Durability
	// Backup schedules metadata backups. The zero value disables them.
	Backup config.Backup
	// Kubernetes is the cluster's Kubernetes setting. The zero value disables it.
	Kubernetes config.Kubernetes
	// HostPorts are TCP ports on this host's 127.0.0.1 that the machines reach at Image.HostAddress, over a path that the
	// Switch cannot cut. If there is one, emulated machines reach all others too.
	HostPorts []int
	// OnePort gives a single machine only one network interface, as on a board, and leaves it out of the
	// configuration. The Switch cannot cut it.
	OnePort bool
	// Forwards are guest TCP ports that are forwarded from this host: see Machine.Forwarded.
	Forwards []int
	// MemoryMiB is the memory of each machine. The default is 1536, or 2048 with Talos.
	MemoryMiB int
	// ReplicaSize is the size of each replica disk in bytes. The default is the constant ReplicaSize.
	ReplicaSize int64
	// Caches gives the replica disks a volatile write cache: see cachedDisk. CACHES=1 in the environment enables it
	// for every cluster.
	Caches bool
	// DiskFaults gives all disks of native machines such a cache, and lets them stall, fail and be slow. It makes them
	// slower. Caches implies it.
	DiskFaults bool
	// ReplicaDisk gives native machines a disk for the metadata alone, which otherwise is on the chunk disk.
	ReplicaDisk bool
	// SpareDisks are the serials of further blank disks in each machine, which the configuration does not name.
	SpareDisks []string
	// Seed determines the workloads, the switch's packet loss, and which cached blocks survive a power cut.
	Seed uint64
	// Progress receives the progress log.
	Progress io.Writer
}

// complete fills in the defaults, and rejects what the image's lab cannot do.
func (o *Options) complete() error {
	o.Nodes, o.Caches = cmp.Or(o.Nodes, 3), o.Caches || os.Getenv("CACHES") != ""
	o.Engine, o.ReplicaDisk = cmp.Or(o.Engine, defaultEngine(o.Image.Native())), o.ReplicaDisk && o.Image.Native()

	switch {
	case o.Engine != config.ReplicationDRBD && o.Engine != config.ReplicationRaft:
		return fmt.Errorf("unknown engine %q: use ENGINE=raft or ENGINE=drbd", o.Engine)
	case !o.Image.Native():
		return nil
	case o.Engine == config.ReplicationDRBD:
		return errors.New("the native lab cannot load the DRBD module: use ENGINE=raft or LAB=qemu")
	case o.OnePort || o.Loader != "":
		return errors.New("a native machine has no boot loader and no user-mode network: use LAB=qemu")
	}

	return native.CheckHost()
}
