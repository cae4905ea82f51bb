package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// AddressSpecType is the type of AddressSpec.
const AddressSpecType = resource.Type("AddressSpecs.antler")

// AddressSpec is the resource that holds an AddressSpecSpec.
type AddressSpec = typed.Resource[AddressSpecSpec, AddressSpecExtension]

// AddressSpecID is the ID of the singleton AddressSpec.
const AddressSpecID = resource.ID("floating")

// NewAddressSpec returns the singleton AddressSpec with an empty spec.
func NewAddressSpec() *AddressSpec {
	return typed.NewResource[AddressSpecSpec, AddressSpecExtension](
		Metadata(AddressSpecType, AddressSpecID), AddressSpecSpec{})
}

// AddressSpecExtension defines the type for COSI.
type AddressSpecExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (AddressSpecExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(AddressSpecType, "addressspec")
}

// AddressSpecSpec is the desired state of the floating addresses on this node.
type AddressSpecSpec struct {
	// Addresses lists the floating addresses, with prefix length.
	Addresses []string `yaml:"addresses"`
	// Candidate is true on a metadata node, which may have to hold the addresses.
	Candidate bool `yaml:"candidate,omitempty"`
	// Hold is true on the active node, which must hold the addresses now.
	Hold bool `yaml:"hold"`
	// Epoch is the epoch in which the node may hold them.
	Epoch uint64 `yaml:"epoch"`
}

// DeepCopy implements typed.DeepCopyable.
func (s AddressSpecSpec) DeepCopy() AddressSpecSpec {
	s.Addresses = append([]string(nil), s.Addresses...)

	return s
}
