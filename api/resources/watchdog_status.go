package resources

import (
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/resource/typed"
)

// WatchdogStatusType is the type of WatchdogStatus.
const WatchdogStatusType = resource.Type("WatchdogStatuses.antler")

// WatchdogStatusID is the ID of the singleton WatchdogStatus.
const WatchdogStatusID = resource.ID("watchdog")

// WatchdogStatus reports whether the watchdog would reset the node if antlerd or the kernel hung.
type WatchdogStatus = typed.Resource[WatchdogStatusSpec, WatchdogStatusExtension]

// NewWatchdogStatus returns the singleton WatchdogStatus without an error.
func NewWatchdogStatus() *WatchdogStatus {
	return typed.NewResource[WatchdogStatusSpec, WatchdogStatusExtension](
		Metadata(WatchdogStatusType, WatchdogStatusID), WatchdogStatusSpec{})
}

// WatchdogStatusSpec is the state of the watchdog.
type WatchdogStatusSpec struct {
	// Error describes why the watchdog is not armed. Transient failures are not reported.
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
