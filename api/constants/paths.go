package constants

// Paths on a node.
const (
	// StateDir holds the state that survives a reboot.
	StateDir = "/var/lib/antler"
	// ChunksDir is the only part of StateDir that chunk stores may use.
	ChunksDir = StateDir + "/chunks"
	// DrainsPath records the chunk stores that are being drained.
	DrainsPath = StateDir + "/drains.json"
	// ReplicaDir is the raft engine's replica on a node that has neither a chunk device nor replica.path.
	ReplicaDir = StateDir + "/" + ReplicaSubdir
	// ReplicaSubdir is the name of the raft engine's replica at the root of a chunk device.
	ReplicaSubdir = "metadata"
	// RunDir holds the state that survives a restart of antlerd, but not a reboot.
	RunDir = "/run/antler"
	// MountPath is the node-wide MooseFS client mount.
	MountPath = StateDir + "/mnt"
	// AdminMountPath is the mount through which the active node manages volumes.
	AdminMountPath = StateDir + "/admin"
	// VolumeMountDir holds the dedicated mounts of volumes, each named after the volume ID.
	VolumeMountDir = StateDir + "/mounts"
	// VolumeMountRecords holds the records of the requested dedicated mounts until the next reboot.
	VolumeMountRecords = RunDir + "/mounts"
	// MetadataPath is where the active node mounts the replica.
	MetadataPath = MetadataParent + "/replica"
	// MetadataParent is bound into mfsmaster's container, so that mounts and unmounts of the replica propagate to it.
	MetadataParent = StateDir + "/meta"
	// LeasePath is the file that holds the expiry of this node's lease. Its directory is visible to mfsmaster.
	LeasePath = RunDir + "/serving/lease"
	// StandbyDir is the working directory of an mfsmaster that has not been started yet. It holds the follower's socket.
	StandbyDir = RunDir + "/standby"
	// ChunkserverCountPath is the file that holds the number of chunkservers that a new mfsmaster waits for.
	ChunkserverCountPath = RunDir + "/serving/chunkservers"
	// WatchdogDevice is the watchdog, which resets the node if antlerd stops feeding it.
	WatchdogDevice = "/dev/watchdog"
	// APISocket is antlerd's local API socket. Only root can connect to it.
	APISocket = RunDir + "/antlerd.sock"
	// ContainerdSocket is the socket of the host's containerd.
	ContainerdSocket = "/run/containerd/containerd.sock"
)

// Paths of k3s on the appliance image.
const (
	// K3sBinary is the k3s executable. It exists only in images built with k3s.
	K3sBinary = "/usr/local/bin/k3s"
	// K3sVersionFile holds the version of that executable.
	K3sVersionFile = "/usr/local/share/k3s/version"
	// K3sDataDir is the data directory of k3s. It is on the state partition, because the replica holds only MooseFS
	// metadata and is not always mounted.
	K3sDataDir = "/var/lib/rancher/k3s"
	// K3sDropIn is the configuration file that Antler generates. k3s reads the operator's config.yaml first, then the
	// files of this directory in lexical order.
	K3sDropIn = "/etc/rancher/k3s/config.yaml.d/10-antler.yaml"
	// K3sKubeconfig is the administrator's kubeconfig, which a k3s server writes.
	K3sKubeconfig = "/etc/rancher/k3s/k3s.yaml"
)
