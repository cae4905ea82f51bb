// Package deploy tests the Kubernetes manifests and the Helm chart.
package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"text/template"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	storagev1 "k8s.io/api/storage/v1"

	"antler/services/kubernetes/csidriver"
)

// object is a decoded manifest.
type object = map[string]any

func kindAndName(o object) string {
	metadata, _ := o["metadata"].(object)
	kind, _ := o["kind"].(string)
	name, _ := metadata["name"].(string)

	return kind + "/" + name
}

func parse(t *testing.T, content []byte) (out []object) {
	t.Helper()

	for decoder := yaml.NewDecoder(bytes.NewReader(content)); ; {
		var o object

		err := decoder.Decode(&o)
		if errors.Is(err, io.EOF) {
			return out
		}

		require.NoError(t, err, string(content))

		if o != nil {
			out = append(out, o)
		}
	}
}

// loadKustomization returns the objects of a kustomization by kind and name.
func loadKustomization(t *testing.T, dir string) map[string]object {
	t.Helper()

	read := func(path string) []object {
		content, err := os.ReadFile(path)
		require.NoError(t, err)

		return parse(t, content)
	}
	out := map[string]object{}

	resources, _ := read(filepath.Join(dir, "kustomization.yaml"))[0]["resources"].([]any)
	require.NotEmpty(t, resources)

	for _, resource := range resources {
		path := filepath.Join(dir, resource.(string))

		if info, err := os.Stat(path); err == nil && info.IsDir() {
			for name, o := range loadKustomization(t, path) {
				out[name] = o
			}

			continue
		}

		for _, o := range read(path) {
			out[kindAndName(o)] = o
		}
	}

	return out
}

// renderChart renders the chart. Its templates use only text/template's built-in functions, so the test does not need
// Helm.
func renderChart(t *testing.T, change func(values object)) map[string]object {
	t.Helper()

	content, err := os.ReadFile("chart/values.yaml")
	require.NoError(t, err)

	values := parse(t, content)[0]
	change(values)

	files, err := filepath.Glob("chart/templates/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)

	out := map[string]object{}

	for _, file := range files {
		var rendered bytes.Buffer

		parsed, err := template.New(filepath.Base(file)).Option("missingkey=error").ParseFiles(file)
		require.NoError(t, err)
		require.NoError(t, parsed.Execute(&rendered, object{"Values": values}))

		for _, o := range parse(t, rendered.Bytes()) {
			out[kindAndName(o)] = o
		}
	}

	return out
}

func TestChartMatchesKustomizations(t *testing.T) {
	require.Equal(t, loadKustomization(t, "base"), renderChart(t, func(object) {}))
	require.Equal(t, loadKustomization(t, "snapshots"), renderChart(t, func(values object) {
		values["snapshotClass"] = object{"enabled": true}
	}))

	monitored := loadKustomization(t, "base")
	maps.Copy(monitored, loadKustomization(t, "monitoring"))
	require.Equal(t, monitored, renderChart(t, enableMonitoring))
}

// enableMonitoring turns monitoring on, with the kustomization's example nodes.
func enableMonitoring(values object) {
	monitoring, _ := values["monitoring"].(object)
	monitoring["enabled"], monitoring["nodes"] = true, []any{"10.0.0.11", "10.0.0.12", "10.0.0.13"}
}

// decodeStrict decodes an object into its API type, and fails on unknown fields.
func decodeStrict(t *testing.T, o object, into any) {
	t.Helper()

	content, err := json.Marshal(o)
	require.NoError(t, err)

	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.DisallowUnknownFields()
	require.NoError(t, decoder.Decode(into))
}

// The manifests contain only the expected kinds, and therefore no workloads.
func TestObjectsMatchAPITypes(t *testing.T) {
	for name, o := range loadKustomization(t, "snapshots") {
		switch o["kind"] {
		case "CSIDriver":
			var driver storagev1.CSIDriver

			decodeStrict(t, o, &driver)
			require.Equal(t, csidriver.DriverName, driver.Name)
			require.False(t, *driver.Spec.AttachRequired)
		case "StorageClass":
			var class storagev1.StorageClass

			decodeStrict(t, o, &class)
			require.Equal(t, csidriver.DriverName, class.Provisioner)

			_, err := csidriver.ParseParameters("parameters", class.Parameters)
			require.NoError(t, err)
		case "ClusterRole":
			decodeStrict(t, o, &rbacv1.ClusterRole{})
		case "ClusterRoleBinding":
			decodeStrict(t, o, &rbacv1.ClusterRoleBinding{})
		case "ServiceAccount":
			decodeStrict(t, o, &corev1.ServiceAccount{})
		case "VolumeSnapshotClass":
			require.Equal(t, csidriver.DriverName, o["driver"])
		default:
			t.Errorf("%s has an unexpected kind", name)
		}
	}
}

// Prometheus selects monitoring objects by label and namespace.
func TestMonitoringValuesApply(t *testing.T) {
	all := renderChart(t, func(values object) {
		enableMonitoring(values)

		monitoring, _ := values["monitoring"].(object)
		monitoring["namespace"], monitoring["labels"], monitoring["secret"] = "watching", object{"release": "1"}, "mine"
	})

	for _, name := range []string{"PrometheusRule/antler", "ScrapeConfig/antler"} {
		require.Equal(t, object{"name": "antler", "namespace": "watching", "labels": object{"release": "1"}}, all[name]["metadata"])
	}

	spec, _ := all["ScrapeConfig/antler"]["spec"].(object)
	tls, _ := spec["tlsConfig"].(object)
	require.Equal(t, object{"name": "mine", "key": "tls.key"}, tls["keySecret"])
	require.Equal(t, "HTTPS", spec["scheme"], "metrics require a reader certificate")

	rules := renderChart(t, func(values object) {
		enableMonitoring(values)

		monitoring, _ := values["monitoring"].(object)
		monitoring["nodes"] = []any{}
	})
	require.Contains(t, rules, "PrometheusRule/antler")
	require.NotContains(t, rules, "ScrapeConfig/antler", "a ScrapeConfig needs at least one target")
}

// StorageClass parameters are immutable: changing those of a shipped class makes `kubectl apply` and `helm upgrade` fail
// on existing clusters.
func TestShippedClassParametersNeverChange(t *testing.T) {
	objects := renderChart(t, func(object) {})

	for name, want := range map[string]map[string]string{
		"moosefs":          {"archiveTime": "7d"},
		"moosefs-retain":   {"archiveTime": "7d"},
		"moosefs-trash":    {"archiveTime": "7d", "trashTime": "1d"},
		"moosefs-no-trash": {"archiveTime": "7d", "trashTime": "0s"},
	} {
		var class storagev1.StorageClass

		decodeStrict(t, objects["StorageClass/"+name], &class)
		require.Equal(t, want, class.Parameters, name)
	}
}

func TestDefaultClass(t *testing.T) {
	class := renderChart(t, func(values object) {
		values["storageClasses"] = []any{object{
			"name": "fast", "reclaimPolicy": "Retain", "default": true, "parameters": object{"copies": "3", "nameTemplate": "${pv.name}"},
		}}
	})["StorageClass/fast"]

	var typed storagev1.StorageClass

	decodeStrict(t, class, &typed)
	require.Equal(t, "true", typed.Annotations["storageclass.kubernetes.io/is-default-class"])
	require.Equal(t, map[string]string{"copies": "3", "nameTemplate": "${pv.name}"}, typed.Parameters)
}

// Mount options are optional, and are always rendered as strings. The driver validates them.
func TestClassMountOptions(t *testing.T) {
	class := func(change func(object)) (typed storagev1.StorageClass) {
		values := object{"name": "own", "reclaimPolicy": "Delete", "default": false, "parameters": object{"mountMode": "volume"}}
		change(values)

		decodeStrict(t, renderChart(t, func(all object) { all["storageClasses"] = []any{values} })["StorageClass/own"], &typed)

		return typed
	}

	for _, none := range []func(object){func(object) {}, func(v object) { v["mountOptions"] = []any{} }} {
		require.Nil(t, class(none).MountOptions)
	}

	options := []string{"noatime", "mfswritecachesize=16", "mfscachemode=NO", "true"}
	require.Equal(t, options, class(func(v object) { v["mountOptions"] = options }).MountOptions)
}
