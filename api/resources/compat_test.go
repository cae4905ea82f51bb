package resources

import (
	"testing"

	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/compat"
	"antler/api/config"
)

func TestReleasedResourceTypesExist(t *testing.T) {
	st := state.WrapCore(namespaced.NewState(inmem.Build))
	require.NoError(t, Register(t.Context(), st))

	registered, err := safe.StateListAll[*meta.ResourceDefinition](t.Context(), st)
	require.NoError(t, err)

	var names []string

	for definition := range registered.All() {
		spec := definition.TypedSpec()
		names = append(names, spec.Type, spec.Type+" namespace "+spec.DefaultNamespace)

		for _, alias := range append(spec.AllAliases, spec.Aliases...) {
			names = append(names, spec.Type+" alias "+alias)
		}
	}

	compat.Superset(t, "resource-types.txt", names)
}

// The state's registry holds no Go types, so the test names them. It fails if a released type is left out.
func TestReleasedResourceFieldsExist(t *testing.T) {
	var fields []string

	for _, r := range []meta.ResourceWithRD{
		&AuthorityStatus{}, &NodeReport{},
		&ReplicaSpec{}, &ReplicaStatus{}, &DeviceUse{},
		&MasterSpec{}, &MasterStatus{}, &BackupStatus{},
		&AddressSpec{}, &AddressStatus{},
		&ContainerSpec{}, &ContainerStatus{}, &Inventory{},
		&MooseFSStatus{}, &ChunkStoreStatus{}, &MountStatus{}, &VolumeMountSpec{},
		&MetaloggerStatus{},
		NewNodeConfig(&config.Config{}),
		&ModuleStatus{}, &K3sStatus{}, &StateDiskStatus{}, &WatchdogStatus{},
		&ProvisionerStatus{},
	} {
		spec := r.Spec()
		if custom, ok := spec.(yaml.Marshaler); ok {
			var err error

			spec, err = custom.MarshalYAML()
			require.NoError(t, err)
		}

		for _, key := range compat.YAMLKeys(spec) {
			fields = append(fields, r.ResourceDefinition().Type+" "+key)
		}
	}

	compat.Superset(t, "resource-fields.txt", fields)
}
