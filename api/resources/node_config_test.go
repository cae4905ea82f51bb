package resources_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"antler/api/config"
	"antler/api/resources"
)

// `antlerctl get config` shows this resource to the reader role.
func TestNodeConfigOmitsSecrets(t *testing.T) {
	cfg := &config.Config{}
	for _, secret := range cfg.Secrets() {
		*secret.Value = "hunter2-" + secret.Path
	}

	shown, err := yaml.Marshal(resources.NodeConfigSpec{Config: cfg})
	require.NoError(t, err)
	require.NotContains(t, string(shown), "hunter2")
	require.Equal(t, "hunter2-pki.key", cfg.PKI.Key, "marshalling must not modify the configuration")
}
