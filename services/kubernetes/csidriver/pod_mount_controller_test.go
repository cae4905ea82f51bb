package csidriver

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

func TestPodMountsIgnoreOtherDrivers(t *testing.T) {
	kubelet := t.TempDir()
	mount := func(pod, pv, driver string, stale bool) Mount {
		dir := filepath.Join(kubelet, "pods", pod, "volumes/kubernetes.io~csi", pv)
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(dir+"/vol_data.json", []byte(`{"driverName":"`+driver+`"}`), 0o600))

		return Mount{Path: dir + "/mount", Stale: stale}
	}

	require.Equal(t, map[string]resources.PodMountStatusSpec{
		"a": {Volumes: []string{"one", "two"}, Stale: true},
		"b": {Volumes: []string{"two"}},
	}, podMounts(kubelet, []Mount{
		mount("a", "one", DriverName, true), mount("a", "two", DriverName, false),
		mount("b", "two", DriverName, false), mount("b", "foreign", "csi.moosefs.com", true),
		{Path: kubelet + "/plugins/globalmount", Stale: true},
	}))
}
