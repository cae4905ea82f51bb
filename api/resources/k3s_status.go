package resources

import (
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"

	"antler/api/config"
)

// K3sStatusType is the type of K3sStatus.
const K3sStatusType = resource.Type("K3sStatuses.antler")

// K3sStatusID is the ID of the singleton K3sStatus.
const K3sStatusID = resource.ID("k3s")

// K3sStatus describes this node's k3s installation and its health. It exists only if k3s is configured.
type K3sStatus = typed.Resource[K3sStatusSpec, K3sStatusExtension]

// K3sStatusSpec is the content of K3sStatus.
type K3sStatusSpec struct {
	// Role is the configured k3s role.
	Role config.K3sRole `yaml:"role"`
	// Version is the version of k3s in the image. It is empty if the image was built without k3s.
	Version string `yaml:"version,omitempty"`
	// Error describes why k3s cannot run.
	Error string `yaml:"error,omitempty"`
	// Unready describes why kubelet, or the API server on a server, fails its health check. It is empty if both pass.
	Unready string `yaml:"unready,omitempty"`
	// Datastore is the Kubernetes state that the node stores: `none`, `sqlite`, `etcd`, or `removed` for the data of a
	// former etcd member. It is empty until the first check, and if the data directory is unreadable.
	Datastore string `yaml:"datastore,omitempty"`
	// Joined is true if k3s has joined or created a cluster on this node at some time.
	Joined bool `yaml:"joined,omitempty"`
	// CertificateExpiry is when the first of k3s's certificates on this node expires.
	CertificateExpiry time.Time `yaml:"certificateExpiry,omitempty"`
	// KubeconfigExpiry is when the client certificate in the provisioner's kubeconfig expires. It is unset if there is
	// none, or if the local k3s server renews it.
	KubeconfigExpiry time.Time `yaml:"kubeconfigExpiry,omitempty"`
}

// Values of K3sStatusSpec.Datastore. Nodes exchange them, so they never change.
const (
	K3sDatastoreNone    = "none"
	K3sDatastoreSQLite  = "sqlite"
	K3sDatastoreEtcd    = "etcd"
	K3sDatastoreRemoved = "removed"
)

// DeepCopy implements typed.DeepCopyable.
func (s K3sStatusSpec) DeepCopy() K3sStatusSpec { return s }

// NewK3sStatus returns the K3sStatus singleton with the given spec.
func NewK3sStatus(spec K3sStatusSpec) *K3sStatus {
	return typed.NewResource[K3sStatusSpec, K3sStatusExtension](Metadata(K3sStatusType, K3sStatusID), spec)
}

// K3sStatusExtension defines the type for COSI.
type K3sStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (K3sStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(K3sStatusType, "k3s")
}
