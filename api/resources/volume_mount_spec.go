package resources

import (
	"slices"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// VolumeMountSpecType is the type of VolumeMountSpec.
const VolumeMountSpecType = resource.Type("VolumeMountSpecs.antler")

// VolumeMountSpec requests a dedicated mount of one volume's data on this node. Its ID is the volume's ID, so that it
// never matches a later volume of the same name. The moosefs service writes it.
type VolumeMountSpec = typed.Resource[VolumeMountSpecSpec, VolumeMountSpecExtension]

// NewVolumeMountSpec returns an empty VolumeMountSpec for the volume with the given ID.
func NewVolumeMountSpec(id resource.ID) *VolumeMountSpec {
	return typed.NewResource[VolumeMountSpecSpec, VolumeMountSpecExtension](
		Metadata(VolumeMountSpecType, id), VolumeMountSpecSpec{})
}

// VolumeMountSpecExtension defines the type for COSI.
type VolumeMountSpecExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (VolumeMountSpecExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(VolumeMountSpecType, "mountspec", "mountspecs")
}

// VolumeMountSpecSpec is the desired state of a dedicated mount.
type VolumeMountSpecSpec struct {
	// Volume is the volume's name.
	Volume string `json:"volume" yaml:"volume"`
	// Options lists the mfsmount options in addition to those of every mount.
	Options []string `json:"options,omitempty" yaml:"options,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s VolumeMountSpecSpec) DeepCopy() VolumeMountSpecSpec {
	s.Options = slices.Clone(s.Options)

	return s
}
