package resources

import (
	"maps"
	"slices"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// NodeReportType is the type of NodeReport.
const NodeReportType = resource.Type("NodeReports.antler")

// NodeReport is the resource that holds a NodeReportSpec. Its ID is the node's name. The leader collects the reports
// and distributes them, so every node has the report of every node.
type NodeReport = typed.Resource[NodeReportSpec, NodeReportExtension]

// NewNodeReport returns the report of a node with an empty spec.
func NewNodeReport(node string) *NodeReport {
	return typed.NewResource[NodeReportSpec, NodeReportExtension](
		Metadata(NodeReportType, node), NodeReportSpec{})
}

// NodeReportExtension defines the type for COSI.
type NodeReportExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (NodeReportExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(NodeReportType, "report", "reports")
}

// NodeReportSpec is a node's last report, with the leader's view of its liveness.
type NodeReportSpec struct {
	// Alive is true if the node has recently contacted the leader, according to the leader's last response.
	Alive bool `yaml:"alive"`
	// LastSeen is the leader's last contact with an unreachable node, by this node's clock, rounded to the second. It
	// is unset while the node is alive.
	LastSeen time.Time `yaml:"lastSeen,omitempty"`
	// Report is the state that the node last sent to the leader.
	Report Report `yaml:"report"`
}

// Report is the state that a node sends with each lease renewal. It uses the values of that node's ReplicaStatus and
// MasterStatus. The authority itself fills in Guard and the fields after it.
type Report struct {
	// Version is the version of antlerd.
	Version string `yaml:"version,omitempty"`
	// ClusterDigest identifies the `cluster` section of the node's configuration. It is empty if the node or the Raft
	// leader runs the first release.
	ClusterDigest string `yaml:"clusterDigest,omitempty"`
	// Replica is the state of the node's metadata replica.
	Replica ReplicaReport `yaml:"replica"`
	// Master is the state of the node's mfsmaster.
	Master MasterReport `yaml:"master"`
	// Metalogger is the progress of the node's metalogger. It is unset on a node without one.
	Metalogger MetaloggerReport `yaml:"metalogger,omitempty"`
	// Follower is the state of the node's follower. It is unset on a node that keeps none.
	Follower FollowerStatusSpec `yaml:"follower,omitempty"`
	// Services maps each supervised process to its state: `running`, `standing by`, `it is being started`, or a
	// description of the failure.
	Services map[string]string `yaml:"services,omitempty"`
	// Addresses lists the floating addresses that the node holds.
	Addresses []string `yaml:"addresses,omitempty"`
	// AddressError describes a problem with the floating addresses on the node, or one that would occur if it held
	// them.
	AddressError string `yaml:"addressError,omitempty"`
	// StateError describes why the node can no longer write its persistent state.
	StateError string `yaml:"stateError,omitempty"`
	// Leaving is true while antlerd or the node is shutting down. Such a node is not granted an epoch.
	Leaving bool `yaml:"leaving,omitempty"`
	// Guard is the self-fencing guarantee that the node offers.
	Guard Guard `yaml:"guard,omitempty"`
	// Unheard is the Raft leader that the node could not reach, and against which it therefore started an election.
	Unheard string `yaml:"unheard,omitempty"`
	// ClockAhead is the offset of the node's wall clock from the active node's, in whole seconds. It is negative if the
	// clock is behind.
	ClockAhead time.Duration `yaml:"clockAhead,omitempty"`
	// NotVoting describes why a configured voter does not participate in Raft, and the next step. It is empty if the
	// node or the Raft leader runs the first release.
	NotVoting string `yaml:"notVoting,omitempty"`
	// Unstable is true if the node has lost contact with the leader twice within 30 s, until it has kept contact for
	// 30 s. Such a node is passed over for epochs and for the Raft leadership.
	Unstable bool `yaml:"unstable,omitempty"`
	// Profiles lists the timing profiles that the node supports.
	Profiles []string `yaml:"profiles,omitempty"`
}

// ReplicaReport is the part of ReplicaStatusSpec that a node reports.
type ReplicaReport struct {
	// Phase is the state of the device: `missing`, `refused`, `blank`, `down` or `up`.
	Phase string `yaml:"phase,omitempty"`
	// Role is the DRBD role: `Primary` or `Secondary`.
	Role string `yaml:"role,omitempty"`
	// Disk is the DRBD disk state, such as `UpToDate`.
	Disk string `yaml:"disk,omitempty"`
	// Connection is the DRBD connection state, such as `Connected`.
	Connection string `yaml:"connection,omitempty"`
	// PeerDisk is the DRBD disk state of the other replica.
	PeerDisk string `yaml:"peerDisk,omitempty"`
	// Suspended is the reason why DRBD has suspended I/O, or empty if it has not.
	Suspended string `yaml:"suspended,omitempty"`
	// SyncPercent is the progress of a resync, from 0 to 100.
	SyncPercent float64 `yaml:"syncPercent,omitempty"`
	// SplitBrain is true if the replica has diverged from its peer and stays disconnected from it.
	SplitBrain bool `yaml:"splitBrain,omitempty"`
	// Comparison is the state of the DRBD online verify: `outstanding`, `different` or empty.
	Comparison string `yaml:"comparison,omitempty"`
	// Size is the size of the backing device, in bytes. It is set while the device is not attached.
	Size int64 `yaml:"size,omitempty"`
	// MetaVersion is the metadata version that a replica of the raft engine has reached.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// Error describes a failure of the replica, and the next step.
	Error string `yaml:"error,omitempty"`
}

// MasterReport is the part of MasterStatusSpec that a node reports.
type MasterReport struct {
	// Phase is the current step of mfsmaster's startup or shutdown, such as `serving`.
	Phase string `yaml:"phase,omitempty"`
	// Epoch is the epoch in which mfsmaster serves.
	Epoch uint64 `yaml:"epoch,omitempty"`
	// Answering is true if mfsmaster responded to the last MooseFS protocol probe.
	Answering bool `yaml:"answering,omitempty"`
	// MetaVersion is the metadata version that mfsmaster last reported.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// MetadataID is the metadata ID that mfsmaster last reported.
	MetadataID uint64 `yaml:"metadataID,omitempty"`
	// Version is the version of mfsmaster.
	Version string `yaml:"version,omitempty"`
	// ReplicaFree is the free space on the mounted replica, in bytes, minus the size of the next metadata dump.
	ReplicaFree uint64 `yaml:"replicaFree,omitempty"`
	// TotalSpace is the raw capacity of all chunkservers, in bytes.
	TotalSpace uint64 `yaml:"totalSpace,omitempty"`
	// FreeSpace is the raw free space of all chunkservers, in bytes.
	FreeSpace uint64 `yaml:"freeSpace,omitempty"`
	// Chunks is the number of chunks.
	Chunks uint64 `yaml:"chunks,omitempty"`
	// Chunkservers is the number of connected chunkservers.
	Chunkservers int `yaml:"chunkservers,omitempty"`
	// Restarts counts the in-place restarts of mfsmaster in this epoch.
	Restarts int `yaml:"restarts,omitempty"`
	// Error describes a failure of the master, and the next step.
	Error string `yaml:"error,omitempty"`
}

// MetaloggerReport is the MetaloggerStatusSpec that a node reports.
type MetaloggerReport struct {
	// MetaVersion is the metadata version that the metalogger's changelog reaches.
	MetaVersion uint64 `yaml:"metaVersion,omitempty"`
	// LastChange is the time of the last change, by the clock of the node that was active then.
	LastChange time.Time `yaml:"lastChange,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s NodeReportSpec) DeepCopy() NodeReportSpec {
	s.Report.Services = maps.Clone(s.Report.Services)
	s.Report.Addresses = slices.Clone(s.Report.Addresses)
	s.Report.Profiles = slices.Clone(s.Report.Profiles)

	return s
}
