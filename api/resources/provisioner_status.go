package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// ProvisionerStatusType is the type of ProvisionerStatus.
const ProvisionerStatusType = resource.Type("ProvisionerStatuses.antler")

// ProvisionerStatusID is the ID of the singleton ProvisionerStatus.
const ProvisionerStatusID = resource.ID("provisioner")

// ProvisionerStatus is the state of the Kubernetes provisioner. It exists only if provisioning is configured.
type ProvisionerStatus = typed.Resource[ProvisionerStatusSpec, ProvisionerStatusExtension]

// NewProvisionerStatus returns the singleton ProvisionerStatus with an empty spec.
func NewProvisionerStatus() *ProvisionerStatus {
	return typed.NewResource[ProvisionerStatusSpec, ProvisionerStatusExtension](
		Metadata(ProvisionerStatusType, ProvisionerStatusID), ProvisionerStatusSpec{})
}

// ProvisionerStatusExtension defines the type for COSI.
type ProvisionerStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (ProvisionerStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(ProvisionerStatusType, "provisioner")
}

// ProvisionerPhase is the phase of a node's provisioner.
type ProvisionerPhase string

const (
	// ProvisionerIdle means that this node is not the active node.
	ProvisionerIdle ProvisionerPhase = "idle"
	// ProvisionerConnecting means that the provisioner has no working connection to the API server.
	ProvisionerConnecting ProvisionerPhase = "connecting"
	// ProvisionerWorking means that the provisioner is watching claims.
	ProvisionerWorking ProvisionerPhase = "working"
)

// ProvisionerStatusSpec is the state of this node's provisioner.
type ProvisionerStatusSpec struct {
	// Phase is `idle` unless this node is active. It is then `connecting` until the API server accepts the
	// provisioner's requests, and `working` while claims are watched.
	Phase ProvisionerPhase `yaml:"phase"`
	// Epoch is the epoch in which the provisioner runs.
	Epoch uint64 `yaml:"epoch,omitempty"`
	// Kubeconfig is the path of the provisioner's kubeconfig.
	Kubeconfig string `yaml:"kubeconfig"`
	// Server is the address of the API server.
	Server string `yaml:"server,omitempty"`
	// Since is the time at which the current phase began.
	Since time.Time `yaml:"since,omitempty"`
	// Done counts the operations since antlerd started.
	Done ProvisionerCounts `yaml:"done"`
	// Error describes why the provisioner cannot work, and the next step.
	Error string `yaml:"error,omitempty"`
	// SnapshotsError describes why VolumeSnapshots are not handled although claims are provisioned.
	SnapshotsError string `yaml:"snapshotsError,omitempty"`
	// TaintsError describes why the taints of dead nodes could not be reconciled.
	TaintsError string `yaml:"taintsError,omitempty"`
	// StalePodsError describes why pods with stale mounts could not be reported or evicted.
	StalePodsError string `yaml:"stalePodsError,omitempty"`
}

// ProvisionerCounts counts the provisioner's operations.
type ProvisionerCounts struct {
	// Provisioned is the number of claims provisioned.
	Provisioned uint64 `yaml:"provisioned"`
	// Deleted is the number of volumes deleted after their PersistentVolume was released.
	Deleted uint64 `yaml:"deleted"`
	// Expanded is the number of claims expanded.
	Expanded uint64 `yaml:"expanded"`
	// Modified is the number of claims changed to another VolumeAttributesClass.
	Modified uint64 `yaml:"modified"`
	// Failed is the number of failed attempts at these operations. Each is retried.
	Failed uint64 `yaml:"failed"`
}

// DeepCopy implements typed.DeepCopyable.
func (s ProvisionerStatusSpec) DeepCopy() ProvisionerStatusSpec { return s }
