package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// AddressStatusType is the type of AddressStatus.
const AddressStatusType = resource.Type("AddressStatuses.antler")

// AddressStatus is the resource that holds an AddressStatusSpec.
type AddressStatus = typed.Resource[AddressStatusSpec, AddressStatusExtension]

// AddressStatusID is the ID of the singleton AddressStatus.
const AddressStatusID = resource.ID("floating")

// NewAddressStatus returns the singleton AddressStatus with an empty spec.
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

// AddressStatusSpec is the observed state of the floating addresses on this node.
type AddressStatusSpec struct {
	// Held lists the floating addresses that are assigned to this node.
	Held []string `yaml:"held"`
	// Interface names the network interfaces that they are assigned to.
	Interface string `yaml:"interface,omitempty"`
	// Epoch is the epoch in which they are held.
	Epoch uint64 `yaml:"epoch"`
	// Announced is true once every held address has been announced to the local network.
	Announced bool `yaml:"announced"`
	// Error describes a problem with the addresses, such as a conflict with another host.
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s AddressStatusSpec) DeepCopy() AddressStatusSpec {
	s.Held = append([]string(nil), s.Held...)

	return s
}
