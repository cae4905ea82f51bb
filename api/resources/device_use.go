package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// DeviceUseType is the type of DeviceUse.
const DeviceUseType = resource.Type("DeviceUses.antler")

// DeviceUse is the resource that holds a DeviceUseSpec.
type DeviceUse = typed.Resource[DeviceUseSpec, DeviceUseExtension]

// DeviceUseID is the ID of the singleton DeviceUse.
const DeviceUseID = resource.ID("meta")

// NewDeviceUse returns the singleton DeviceUse with an empty spec.
func NewDeviceUse() *DeviceUse {
	return typed.NewResource[DeviceUseSpec, DeviceUseExtension](
		Metadata(DeviceUseType, DeviceUseID), DeviceUseSpec{})
}

// DeviceUseExtension defines the type for COSI.
type DeviceUseExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (DeviceUseExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(DeviceUseType, "deviceuse")
}

// DeviceUseSpec describes how this node uses the replica's device. The metadata service, which mounts the device,
// writes it for the replication service.
type DeviceUseSpec struct {
	// Mounted is true while the device is mounted, which prevents demotion to Secondary.
	Mounted bool `yaml:"mounted"`
	// Alive is true while a process that writes to the device may be running and has not been sent SIGKILL. Until then,
	// suspended I/O must not be aborted, because the process could acknowledge the write to a client.
	Alive bool `yaml:"alive"`
}

// DeepCopy implements typed.DeepCopyable.
func (s DeviceUseSpec) DeepCopy() DeviceUseSpec { return s }
