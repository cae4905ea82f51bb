package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// The type of Inventory, and the ID of its singleton.
const (
	InventoryType = resource.Type("ContainerInventories.antler")
	InventoryID   = "containers"
)

// Inventory is the resource that holds an InventorySpec.
type Inventory = typed.Resource[InventorySpec, InventoryExtension]

// NewInventory returns the Inventory with an empty spec.
func NewInventory() *Inventory {
	return typed.NewResource[InventorySpec, InventoryExtension](
		Metadata(InventoryType, InventoryID), InventorySpec{})
}

// InventoryExtension defines the type for COSI.
type InventoryExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (InventoryExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(InventoryType, "containerinventory")
}

// InventorySpec is the progress of container discovery after antlerd starts.
type InventorySpec struct {
	// Complete is true once every container that existed before antlerd started has a container status.
	Complete bool `yaml:"complete"`
}

// DeepCopy implements typed.DeepCopyable.
func (s InventorySpec) DeepCopy() InventorySpec { return s }
