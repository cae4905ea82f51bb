package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// WatchdogStatusType is the type of WatchdogStatus.
const WatchdogStatusType = resource.Type("WatchdogStatuses.antler")

// WatchdogStatusID is the id of the one WatchdogStatus.
const WatchdogStatusID = resource.ID("watchdog")

// WatchdogStatus says whether the node is reset where antlerd or the kernel hangs.
type WatchdogStatus = typed.Resource[WatchdogStatusSpec, WatchdogStatusExtension]

// NewWatchdogStatus returns it with nothing wrong.
func NewWatchdogStatus() *WatchdogStatus {
	return typed.NewResource[WatchdogStatusSpec, WatchdogStatusExtension](
		Metadata(WatchdogStatusType, WatchdogStatusID), WatchdogStatusSpec{})
}

// WatchdogStatusSpec is what is wrong, if anything has been for long.
type WatchdogStatusSpec struct {
	Error string `yaml:"error,omitempty"`
}

// DeepCopy implements typed.DeepCopyable.
func (s WatchdogStatusSpec) DeepCopy() WatchdogStatusSpec { return s }

// WatchdogStatusExtension defines the type for COSI.
type WatchdogStatusExtension struct{}

// ResourceDefinition implements meta.ResourceDefinitionProvider.
func (WatchdogStatusExtension) ResourceDefinition() meta.ResourceDefinitionSpec {
	return Define(WatchdogStatusType, "watchdog")
}
