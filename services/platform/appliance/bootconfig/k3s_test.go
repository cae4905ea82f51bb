package bootconfig_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/services/platform/appliance/bootconfig"
)

func TestK3sFilesAreClearedAndKept(t *testing.T) {
	_, cfg := generated(t)
	cfg.Node.K3s.Registries = "configs:\n  registry.example.org:\n    auth: {username: ann, password: hunter2}\n"
	cfg.Node.K3s.Config = "etcd-s3: true\netcd-s3-secret-key: hunter2\n"

	text, err := yaml.Marshal(cfg)
	require.NoError(t, err)

	d := newDevice(t)
	d.put(bootconfig.File, string(text))
	require.NoError(t, d.start().Rejected)
	require.NotContains(t, d.get(bootconfig.File), "hunter2")

	d.edit("copies: 1", "copies: 1 # edited")
	require.NoError(t, d.start().Rejected)
	require.Equal(t, cfg.Node.K3s, d.config().Node.K3s)
}
