package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
)

func TestK3sFilesAreCheckedWithoutQuotingValues(t *testing.T) {
	for _, tc := range []struct{ config, registries, want string }{
		{config: "hunter2", want: "node.k3s.config: does not consist of `key: value` lines"},
		{config: "a: b\nc: 'hunter2\n", want: "node.k3s.config: is not valid YAML"},
		{config: "a: *hunter2", want: "node.k3s.config: is not valid YAML"},
		{config: "debug: true\n--disable: hunter2", want: "line 2 of the text does not start with the name of a k3s flag"},
		{config: "token: hunter2", want: "sets token, which Antler manages"},
		{config: "cluster-init+: true", want: "sets cluster-init, which Antler manages"},
		{config: "disable: []\ndisable+: hunter2", want: "sets disable twice"},
		{config: "node-label: {a: hunter2}", want: "node-label needs a value or a list of values"},
		{config: "disable:", want: "disable needs a value"},
		{config: "debug: true\n---\ntoken: hunter2", want: "continues after the end of the first YAML document"},
		{registries: "mirror: {a: hunter2}", want: "node.k3s.registries: line 1 of the text has an unknown key"},
		{registries: "configs: hunter2", want: "configs needs an indented entry for each registry"},
		{registries: "/home/ann/hunter2.yaml", want: "node.k3s.registries: does not consist of"},
	} {
		cfg := nodeWithDNS(t)
		cfg.Node.K3s = config.K3s{Role: config.K3sServer, Config: tc.config, Registries: tc.registries}

		err := cfg.Validate(now())
		require.ErrorContains(t, err, tc.want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestK3sDropInAppendsToAntlersLists(t *testing.T) {
	text, err := config.K3s{Config: "kubelet-arg: [max-pods=50]\ntls-san+: k8s.example.org\nwrite-kubeconfig-mode: \"0644\"\n"}.DropIn()
	require.NoError(t, err)
	require.Equal(t, "kubelet-arg+: [max-pods=50]\ntls-san+: k8s.example.org\nwrite-kubeconfig-mode: \"0644\"\n", string(text))

	text, err = config.K3s{Config: "# nothing yet\n"}.DropIn()
	require.NoError(t, err)
	require.Nil(t, text)
}

func TestK3sServersMustMatchTheNode(t *testing.T) {
	cfg := nodeWithDNS(t)
	cfg.Cluster.K3sServers = []string{cfg.Node.Name, "n9"}

	err := cfg.Validate(now())
	require.ErrorContains(t, err, `cluster.k3sServers[1]: "n9" is not a node`)
	require.ErrorContains(t, err, "does not match the k3s settings")
}
