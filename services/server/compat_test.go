package server

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/compat"
	"antler/services/address"
	"antler/services/authority"
	"antler/services/containers"
	"antler/services/kubernetes"
	"antler/services/metadata"
	"antler/services/moosefs"
	"antler/services/node"
	"antler/services/node/config"
	"antler/services/replication"
)

func TestReleasedEventKindsExist(t *testing.T) {
	var kinds []string
	for _, kind := range Kinds() {
		kinds = append(kinds, kind.Kind)
	}

	compat.Superset(t, "event-kinds.txt", kinds)
}

// The list has each metric's type and its label names. Of the label values it has only those of "operation".
func TestReleasedMetricsExist(t *testing.T) {
	n1 := newCluster(t).node("n1")
	require.NoError(t, n1.state.Create(t.Context(), kubernetes.NewProvisionerStatus()))

	response := httptest.NewRecorder()
	n1.server.metrics().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	require.Equal(t, http.StatusOK, response.Code)

	label := regexp.MustCompile(`(\w+)="([^"]*)"`)

	var series []string

	for line := range strings.Lines(response.Body.String()) {
		if typed, ok := strings.CutPrefix(line, "# TYPE antler_"); ok {
			series = append(series, "antler_"+strings.TrimSpace(typed))
		}

		name, labels, ok := strings.Cut(line, "{")
		if !ok || !strings.HasPrefix(name, "antler_") {
			continue
		}

		for _, pair := range label.FindAllStringSubmatch(labels, -1) {
			series = append(series, name+" label "+pair[1])
			if pair[1] == "operation" {
				series = append(series, name+" label operation="+pair[2])
			}
		}
	}

	compat.Superset(t, "metrics.txt", series)
}

func TestReleasedResourceTypesExist(t *testing.T) {
	st := state.WrapCore(namespaced.NewState(inmem.Build))
	require.NoError(t, RegisterResources(t.Context(), st))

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
		&authority.AuthorityStatus{}, &authority.NodeReport{},
		&replication.ReplicaSpec{}, &replication.ReplicaStatus{}, &replication.DeviceUse{},
		&metadata.MasterSpec{}, &metadata.MasterStatus{}, &metadata.BackupStatus{},
		&address.AddressSpec{}, &address.AddressStatus{},
		&containers.ContainerSpec{}, &containers.ContainerStatus{}, &containers.Inventory{},
		&moosefs.Status{}, &moosefs.ChunkStoreStatus{}, &moosefs.MountStatus{}, &moosefs.VolumeMountSpec{},
		&moosefs.MetaloggerStatus{},
		node.NewNodeConfig(&config.Config{}),
		&node.ModuleStatus{}, &node.K3sStatus{}, &node.StateDiskStatus{}, &node.WatchdogStatus{},
		&kubernetes.ProvisionerStatus{},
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
