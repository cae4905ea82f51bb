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

// NodeReport is the resource around NodeReportSpec; its id is the node's name.
// The leader collects them, so every node has one of every node.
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

// NodeReportSpec is what a node says of itself with each renewal.
type NodeReportSpec struct {
	// Alive as the leader last said; LastSeen as in MemberStatus.
	Alive    bool      `yaml:"alive"`
	LastSeen time.Time `yaml:"lastSeen,omitempty"`
	Report   Report    `yaml:"report"`
}

// Report is what a node says of itself. The words are those of ReplicaStatus
// and MasterStatus on that node.
type Report struct {
	// Version of antlerd.
	Version string        `yaml:"version,omitempty"`
	Replica ReplicaReport `yaml:"replica"`
	Master  MasterReport  `yaml:"master"`
	// Metalogger is zero on a node without one.
	Metalogger MetaloggerReport `yaml:"metalogger,omitempty"`
	// Services are the supervised processes and their states.
	Services map[string]string `yaml:"services,omitempty"`
	// Addresses are the floating addresses that the node holds.
	Addresses []string `yaml:"addresses,omitempty"`
	// AddressError is what is wrong with them here, or would be if the node held them.
	AddressError string `yaml:"addressError,omitempty"`
	// StateError is why the node can't write any more what it may not forget.
	StateError string `yaml:"stateError,omitempty"`
	// Leaving: antlerd or the node is going down; don't grant it anything.
	Leaving bool `yaml:"leaving,omitempty"`
	// Guard that the node offers. The authority fills it in itself.
	Guard Guard `yaml:"guard,omitempty"`
	// Unheard is the leader in whose place the node stood for election, since it heard
	// nothing of it. The authority fills it in itself.
	Unheard string `yaml:"unheard,omitempty"`
	// ClockAhead is by how much the node's wall clock is ahead of that of the node that
	// serves, in whole seconds. The authority fills it in itself.
	ClockAhead time.Duration `yaml:"clockAhead,omitempty"`
}

// ReplicaReport is the state of a node's replica. See replication.ReplicaStatus.
type ReplicaReport struct {
	Phase       string  `yaml:"phase,omitempty"`
	Role        string  `yaml:"role,omitempty"`
	Disk        string  `yaml:"disk,omitempty"`
	Connection  string  `yaml:"connection,omitempty"`
	PeerDisk    string  `yaml:"peerDisk,omitempty"`
	Suspended   string  `yaml:"suspended,omitempty"`
	SyncPercent float64 `yaml:"syncPercent,omitempty"`
	SplitBrain  bool    `yaml:"splitBrain,omitempty"`
	Comparison  string  `yaml:"comparison,omitempty"`
	Size        int64   `yaml:"size,omitempty"`
	Error       string  `yaml:"error,omitempty"`
}

// MasterReport is the state of a node's mfsmaster. See metadata.MasterStatus.
type MasterReport struct {
	Phase        string `yaml:"phase,omitempty"`
	Epoch        uint64 `yaml:"epoch,omitempty"`
	Answering    bool   `yaml:"answering,omitempty"`
	MetaVersion  uint64 `yaml:"metaVersion,omitempty"`
	MetadataID   uint64 `yaml:"metadataID,omitempty"`
	Version      string `yaml:"version,omitempty"`
	ReplicaFree  uint64 `yaml:"replicaFree,omitempty"`
	TotalSpace   uint64 `yaml:"totalSpace,omitempty"`
	FreeSpace    uint64 `yaml:"freeSpace,omitempty"`
	Chunks       uint64 `yaml:"chunks,omitempty"`
	Chunkservers int    `yaml:"chunkservers,omitempty"`
	Restarts     int    `yaml:"restarts,omitempty"`
	Error        string `yaml:"error,omitempty"`
}

// MetaloggerReport is how far a node's metalogger is. See moosefs.MetaloggerStatus.
type MetaloggerReport struct {
	MetaVersion uint64    `yaml:"metaVersion,omitempty"`
	LastChange  time.Time `yaml:"lastChange,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s NodeReportSpec) DeepCopy() NodeReportSpec {
	s.Report.Services = maps.Clone(s.Report.Services)
	s.Report.Addresses = slices.Clone(s.Report.Addresses)

	return s
}
