package gen_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// k3sCluster returns a cluster file with one node for each k3s section.
func k3sCluster(sections ...string) string {
	text := "name: home\nfloating: [10.5.0.250/24]\nnodes:\n"

	for i, section := range sections {
		replica := ""
		if i < 2 {
			replica = "replica: {device: /dev/vdb}, "
		}

		text += fmt.Sprintf("- {name: n%[1]d, address: 10.5.0.%[1]d, %[2]schunks: [{device: /dev/vdc}], k3s: {%[3]s},\n"+
			"   network: {addresses: [10.5.0.%[1]d/24], gateway: 10.5.0.254, dns: [10.5.0.254]}}\n", i+1, replica, section)
	}

	return text
}

const (
	k3sServer    = "role: server, token: hunter2"
	k3sAgentOfN1 = `role: agent, server: "https://10.5.0.1:6443", token: hunter2`
)

func TestSeveralK3sServersShareEtcd(t *testing.T) {
	files, err := generate(t, t.TempDir(), k3sCluster(
		k3sServer+`, config: "disable: [traefik, servicelb]"`, k3sServer+`, config: "disable: servicelb,traefik"`,
		"role: agent, token: hunter2", k3sServer+`, config: "{disable: [servicelb, traefik], node-label: a=b}"`))
	require.NoError(t, err)

	for i, node := range files.Nodes {
		require.Equal(t, []string{"n1", "n2", "n4"}, node.Cluster.K3sServers)
		require.Equal(t, i != 2, node.IsEtcdServer())
	}
}

// Released nodes reject unknown keys.
func TestReleasedK3sLayoutsGetNoNewKeys(t *testing.T) {
	const external = `role: server, server: "https://10.9.0.1:6443", token: other`

	for _, sections := range [][]string{
		{k3sServer, k3sAgentOfN1, k3sAgentOfN1},
		{"role: server", k3sAgentOfN1, ""},
		{k3sServer, `role: agent, server: "https://10.5.0.1:6443", token: "K10ab::server:hunter2"`, ""},
		{k3sServer, `role: agent, server: "https://10.5.0.1:6443", token: "K10ab::abcdef.0123456789abcdef"`, ""},
		{external, external, external},
		{k3sServer, k3sServer, k3sAgentOfN1},
		{k3sServer, k3sServer + "x", ""},
		{"role: server", "role: server", "role: server"},
	} {
		files, err := generate(t, t.TempDir(), k3sCluster(sections...))
		require.NoError(t, err, sections)

		text, err := yaml.Marshal(files.Nodes)
		require.NoError(t, err)
		require.NotRegexp(t, `k3sServers:|registries:|config:`, string(text))
	}
}

func TestK3sIsCheckedAcrossNodes(t *testing.T) {
	for want, text := range map[string]string{
		"nodes[1].k3s.role: makes 2 k3s servers":               k3sCluster(k3sServer, k3sServer, "role: agent, token: hunter2"),
		"nodes[2].k3s.token: differs from the token of n1":     k3sCluster(k3sServer, k3sServer, k3sServer+"x"),
		"nodes[1].k3s.token: differs from the token of n1":     k3sCluster(k3sServer, k3sAgentOfN1+"x", ""),
		"nodes[2].k3s.token: is required with several servers": k3sCluster(k3sServer, k3sServer, "role: server"),
		"is the address of n1, which is not a k3s server":      k3sCluster("", k3sServer, k3sAgentOfN1),
		"differs from that of n1 in cluster-cidr":              k3sCluster(k3sServer, k3sServer, k3sServer+`, config: "cluster-cidr: 10.8.0.0/16"`),
		"sets datastore-endpoint":                              k3sCluster(k3sServer, k3sServer, k3sServer+`, config: "datastore-endpoint: hunter2"`),
	} {
		_, err := generate(t, t.TempDir(), text)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestK3sWorksOnAnIsolatedNetwork(t *testing.T) {
	text := k3sCluster(k3sServer+`, config: "flannel-iface: end0", registries: "mirrors: {docker.io: {endpoint: ['http://10.5.0.9']}}"`, "", "")

	_, warnings, err := fromText(t, strings.ReplaceAll(text, ", gateway: 10.5.0.254, dns: [10.5.0.254]", ""))
	require.NoError(t, err)
	require.Empty(t, warnings)
}

// On the release, these work with a hand-written /etc/rancher/k3s/config.yaml or registries.yaml.
func TestHandConfiguredK3sGetsOnlyAWarning(t *testing.T) {
	single := k3sCluster(k3sServer, "", "")

	for path, text := range map[string]string{
		"nodes[0].network.dns":     strings.ReplaceAll(single, ", dns: [10.5.0.254]", ""),
		"nodes[0].network.gateway": strings.ReplaceAll(single, ", gateway: 10.5.0.254", ""),
		"nodes[1].k3s.role":        k3sCluster(k3sServer, k3sServer, k3sAgentOfN1),
		"nodes[2].k3s.role":        k3sCluster("role: server", "role: server", "role: server"),
		"nodes[1].k3s.server":      k3sCluster(k3sServer, strings.Replace(k3sAgentOfN1, "agent", "server", 1), k3sAgentOfN1),
	} {
		files, warnings, err := fromText(t, text)
		require.NoError(t, err, path)
		require.Empty(t, files.Nodes[0].Cluster.K3sServers, path)
		require.Len(t, warnings, 1, path)
		require.Equal(t, path, warnings[0].Path)
	}
}

func TestRenewalDoesNotSplitEtcd(t *testing.T) {
	four := k3sCluster(k3sServer, k3sServer, k3sServer, k3sServer)

	for before, splits := range map[string]bool{k3sCluster(k3sServer, k3sServer, k3sServer): true, four: false} {
		dir := t.TempDir()

		files, err := generate(t, dir, before)
		require.NoError(t, err)

		_, err = files.Write(dir)
		require.NoError(t, err)

		files, err = generate(t, dir, four)
		require.NoError(t, err)

		replacement, err := files.Replacement(dir)
		require.NoError(t, err)

		if splits {
			require.ErrorContains(t, replacement.Check(dir), "would now start separate Kubernetes clusters")
		} else {
			require.NoError(t, replacement.Check(dir))
		}
	}
}

// docs/install/k3s.md lists these cases.
func TestServersWithoutEtcdAreRefusedWithNewSettings(t *testing.T) {
	for _, third := range []string{"role: agent, token: hunter2", k3sAgentOfN1 + `, config: "node-label: a=b"`, k3sAgentOfN1 + `, registries: "mirrors: {}"`} {
		_, err := generate(t, t.TempDir(), k3sCluster(k3sServer, k3sServer, third))
		require.ErrorContains(t, err, "etcd needs an odd number", third)

		_, err = generate(t, t.TempDir(), k3sCluster("role: server", "role: server", third, "role: server"))
		require.ErrorContains(t, err, "is required with several servers", third)
	}
}

func TestAddressInK3sNetworkGetsAWarning(t *testing.T) {
	for _, tc := range []struct{ network, k3s, want string }{
		{"10.42.0.", k3sServer, "10.42.0.1 is inside k3s's pod network 10.42.0.0/16"},
		{"10.43.7.", k3sServer, "10.43.7.1 is inside k3s's service network 10.43.0.0/16"},
		{"10.43.7.", k3sServer + `, config: "cluster-cidr: 10.8.0.0/16"`, "service network 10.43.0.0/16"},
		{"10.8.0.", k3sServer + `, config: "cluster-cidr: 10.8.0.0/16,fd00::/56"`, "pod network 10.8.0.0/16"},
		{"10.42.0.", k3sServer + `, config: "cluster-cidr: 10.8.0.0/16"`, ""},
		{"10.43.7.", k3sServer + `, config: "service-cidr: [10.8.0.0/16]"`, ""},
		{"10.42.0.", "", ""},
		{"10.44.0.", k3sServer, ""},
	} {
		_, warnings, err := fromText(t, strings.ReplaceAll(k3sCluster("", tc.k3s, ""), "10.5.0.", tc.network))
		require.NoError(t, err, tc)

		if tc.want == "" {
			require.Empty(t, warnings, tc)

			continue
		}

		require.Len(t, warnings, 1, tc)
		require.Equal(t, "nodes[0].address", warnings[0].Path, tc)
		require.Contains(t, warnings[0].Reason, tc.want)
	}
}
