package csidriver

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSecretMayBeTheHash(t *testing.T) {
	n := newFixture(t).n1
	secrets := map[string]string{"password": "182072537ada59e4d6b18034a80302ebae935f66adbdf0f271d3d36309c2d481"}

	n.Password = "moose"
	require.NoError(t, n.checkSecrets(secrets))

	n.Password = "elk"
	require.Error(t, n.checkSecrets(secrets))
}
