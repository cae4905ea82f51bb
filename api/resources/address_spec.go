package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// AddressSpecType is the type of AddressSpec.
const AddressSpecType = resource.Type("AddressSpecs.antler")

// AddressSpec is the resource around AddressSpecSpec.
type AddressSpec = typed.Resource[AddressSpecSpec, AddressSpecExtension]

// AddressSpecID is the id of the one AddressSpec.
const AddressSpecID = resource.ID("floating")

// NewAddressSpec returns the one AddressSpec with an empty spec.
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

// AddressSpecSpec is the floating address this node should hold.
type AddressSpecSpec struct {
	// Addresses with prefix length, as netip.Prefix strings.
	Addresses []string `yaml:"addresses"`
	// Candidate: this node may come to hold them.
	Candidate bool `yaml:"candidate,omitempty"`
	// Hold is true on the serving node.
	Hold bool `yaml:"hold"`
	// Epoch in which the address may be held.
	Epoch uint64 `yaml:"epoch"`
}

// DeepCopy implements typed.DeepCopyable.
func (s AddressSpecSpec) DeepCopy() AddressSpecSpec {
	s.Addresses = append([]string(nil), s.Addresses...)

	return s
}
