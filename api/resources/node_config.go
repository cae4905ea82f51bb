package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"

	"antler/api/config"
)

// NodeConfigType is the type of NodeConfig.
const NodeConfigType = resource.Type("NodeConfigs.antler")

// NodeConfigID is the ID of the singleton NodeConfig.
const NodeConfigID = resource.ID("node")

// NodeConfig is this node's validated configuration. It is created once, before any controller runs. Marshalling omits
// the secrets, so they never leave the process.
type NodeConfig = typed.Resource[NodeConfigSpec, NodeConfigExtension]

// NewNodeConfig returns the NodeConfig that holds cfg.
func NewNodeConfig(cfg *config.Config) *NodeConfig {
	return typed.NewResource[NodeConfigSpec, NodeConfigExtension](
		Metadata(NodeConfigType, NodeConfigID), NodeConfigSpec{Config: cfg})
}

// NodeConfigSpec wraps the configuration. Copies share it, so it must not be modified after loading.
type NodeConfigSpec struct{ *config.Config }

// DeepCopy returns the spec itself, since a loaded configuration is immutable.
func (s NodeConfigSpec) DeepCopy() NodeConfigSpec { return s }

// MarshalYAML omits the secrets.
func (s NodeConfigSpec) MarshalYAML() (any, error) {
	public := *s.Config
	public.PKI = config.PKI{}
	public.Cluster.Password, public.Cluster.AdminPassword, public.Cluster.ChunkserverSecret = "", "", ""
	public.Node.K3s.Token, public.Node.K3s.Registries, public.Node.K3s.Config = "", "", ""

	return public, nil
}

// NodeConfigExtension defines the type for COSI.
type NodeConfigExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (NodeConfigExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(NodeConfigType, "config")
}
