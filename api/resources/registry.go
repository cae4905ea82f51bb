package resources

import (
	"context"
	"fmt"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/registry"
)

// Info describes a resource type.
type Info struct {
	// Resource is an empty resource of the type.
	Resource meta.ResourceWithRD
	// Description is shown by `antlerctl get`.
	Description string
}

// All lists every resource type, in the order of a failover.
func All() []Info {
	return []Info{
		{&AuthorityStatus{}, "the replicated state of the quorum, and this node's lease"},
		{&NodeReport{}, "the last report of each node"},

		{&ReplicaSpec{}, "the desired DRBD role of this node"},
		{&ReplicaStatus{}, "the state of this node's DRBD replica"},
		{&DeviceUse{}, "whether the replica's device is mounted or has a writer"},

		{&MasterSpec{}, "whether mfsmaster should run on this node"},
		{&MasterStatus{}, "the state of this node's mfsmaster, and its startup or shutdown phase"},
		{&BackupStatus{}, "the state of scheduled metadata backups (metadata.backup)"},

		{&AddressSpec{}, "whether this node should hold the floating address"},
		{&AddressStatus{}, "the state of the floating address on this node"},

		{&ContainerSpec{}, "a process that should run on this node"},
		{&ContainerStatus{}, "the state of a supervised process"},
		{&Inventory{}, "whether antlerd has discovered all processes that survived its restart"},

		{&MooseFSStatus{}, "chunks, copies and chunkservers, as reported by this node's master"},
		{&ChunkStoreStatus{}, "a chunk store of this node"},
		{&MountStatus{}, "a MooseFS mount of this node"},
		{&PodMountStatus{}, "a pod of this node that has volumes mounted"},
		{&VolumeMountSpec{}, "a volume that should have a dedicated mount on this node"},
		{&FollowerStatus{}, "the metadata version and the lag of this node's follower"},
		{&MetaloggerStatus{}, "the metadata version that this node's metalogger has reached"},

		{&NodeConfig{}, "the node's configuration, without secrets"},
		{&ModuleStatus{}, "a kernel module that this node requires"},
		{&K3sStatus{}, "the k3s installation of this node (node.k3s)"},
		{&StateDiskStatus{}, "whether the node's state directory is writable"},
		{&WatchdogStatus{}, "whether the hardware watchdog is armed"},

		{&ProvisionerStatus{}, "the state of this node's Kubernetes provisioner"},
	}
}

// Describe returns the description of a resource type, or "" if the type is unknown.
func Describe(t resource.Type) string {
	for _, info := range All() {
		if info.Resource.ResourceDefinition().Type == t {
			return info.Description
		}
	}

	return ""
}

// Register adds the definitions of all resource types to the state. Call it once.
func Register(ctx context.Context, st state.State) error {
	types := registry.NewResourceRegistry(st)

	for _, info := range All() {
		if err := types.Register(ctx, info.Resource); err != nil {
			return fmt.Errorf("register resource type %s: %w", info.Resource.ResourceDefinition().Type, err)
		}
	}

	return nil
}
