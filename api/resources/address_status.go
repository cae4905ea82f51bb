package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// AddressStatusType is the type of AddressStatus.
const AddressStatusType = resource.Type("AddressStatuses.antler")

// AddressStatus is the resource around AddressStatusSpec.
type AddressStatus = typed.Resource[AddressStatusSpec, AddressStatusExtension]

// AddressStatusID is the id of the one AddressStatus.
const AddressStatusID = resource.ID("floating")

// NewAddressStatus returns the one AddressStatus with an empty spec.
func NewAddressStatus() *AddressStatus {
	return typed.NewResource[AddressStatusSpec, AddressStatusExtension](
		Metadata(AddressStatusType, AddressStatusID), AddressStatusSpec{})
}

// AddressStatusExtension defines the type for COSI.
type AddressStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (AddressStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(AddressStatusType, "address")
}

// AddressStatusSpec is the floating address as this node has it.
type AddressStatusSpec struct {
	// Held lists the addresses assigned here, with their interface.
	Held      []string `yaml:"held"`
	Interface string   `yaml:"interface,omitempty"`
	Epoch     uint64   `yaml:"epoch"`
	// Announced says that the neighbours were told at least once.
	Announced bool   `yaml:"announced"`
	Error     string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s AddressStatusSpec) DeepCopy() AddressStatusSpec {
	s.Held = append([]string(nil), s.Held...)

	return s
}
