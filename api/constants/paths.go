package constants

// Places on a node.
const (
	// StateDir survives reboots; RunDir does not.
	StateDir = "/var/lib/antler"
	// ChunksDir is what chunk stores may have of it.
	ChunksDir = StateDir + "/chunks"
	RunDir    = "/run/antler"
	// MountPath is the node-wide client mount, AdminMountPath the one through
	// which the serving node manages volumes.
	MountPath      = StateDir + "/mnt"
	AdminMountPath = StateDir + "/admin"
	// VolumeMountDir holds the mounts of single volumes, each at the volume's id;
	// VolumeMountRecords what is wanted there until the next reboot.
	VolumeMountDir     = StateDir + "/mounts"
	VolumeMountRecords = RunDir + "/mounts"
	// MetadataPath is where the replica is mounted while this node serves, below
	// MetadataParent, through which mfsmaster's container sees it come and go.
	MetadataPath   = MetadataParent + "/replica"
	MetadataParent = StateDir + "/meta"
	// LeasePath says for how long this node may serve; mfsmaster sees its directory.
	LeasePath = RunDir + "/serving/lease"
	// WatchdogDevice resets a node on which antlerd is gone.
	WatchdogDevice = "/dev/watchdog"
	// APISocket is root-only.
	APISocket = RunDir + "/antlerd.sock"
	// ContainerdSocket is the host's containerd.
	ContainerdSocket = "/run/containerd/containerd.sock"
)

// Places of k3s on the image.
const (
	// K3sProgram is in the image only if it was built with one, and K3sVersion then
	// says which.
	K3sProgram = "/usr/local/bin/k3s"
	K3sVersion = "/usr/local/share/k3s/version"
	// K3sData is on the state partition. The replica holds the metadata and
	// nothing else, and comes and goes.
	K3sData = "/var/lib/rancher/k3s"
	// K3sDropIn is ours. k3s reads it after its config.yaml, which is the
	// user's, and in the order of names with whatever else is in the directory.
	K3sDropIn = "/etc/rancher/k3s/config.yaml.d/10-antler.yaml"
	// K3sKubeconfig is what a server writes, for administrators.
	K3sKubeconfig = "/etc/rancher/k3s/k3s.yaml"
)
