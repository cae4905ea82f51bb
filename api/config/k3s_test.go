package config_test

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"antler/api/config"
)

// nodeWithDNS returns a node configuration with the name servers that k3s requires.
func nodeWithDNS(t *testing.T) *config.Config {
	t.Helper()

	cfg := node(t)
	cfg.Node.Network = config.Network{DHCP: true, DNS: []netip.Addr{netip.MustParseAddr("10.5.0.254")}}

	return cfg
}

func TestK3sRequiresDNSWithDHCP(t *testing.T) {
	want := []string{"node.network.dns: is required for k3s, because name servers from DHCP are ignored: use, for example, network: {dhcp: true, dns: [192.168.1.1]}"}

	for _, network := range []config.Network{{}, {DHCP: true}, {Interface: "end0", DHCP: true}} {
		cfg := node(t)
		cfg.Node.Network = network
		require.NoError(t, cfg.Validate(now()))

		cfg.Node.K3s.Role = config.K3sServer
		require.Equal(t, want, problems(t, cfg.Validate(now())))
	}

	// A static network may omit name servers on purpose.
	cfg := node(t)
	cfg.Node.Network, cfg.Node.K3s.Role = config.Network{Addresses: prefixes("10.5.0.1/24")}, config.K3sServer
	require.NoError(t, cfg.Validate(now()))
}

func TestK3sValidation(t *testing.T) {
	const url, token = "https://10.5.0.1:6443", "K10abc::server:0123456789abcdef"

	for _, tc := range []struct {
		name string
		k3s  config.K3s
		want []string
	}{
		{"none", config.K3s{}, nil},
		{"first server", config.K3s{Role: config.K3sServer}, nil},
		{"first server with a token", config.K3s{Role: config.K3sServer, Token: token}, nil},
		{"joining server", config.K3s{Role: config.K3sServer, Server: url, Token: token}, nil},
		{"agent with an IPv6 URL and a trailing slash", config.K3s{Role: config.K3sAgent, Server: "https://[fd00::1]:6443/", Token: token}, nil},
		{"no role", config.K3s{Token: token}, []string{"node.k3s.role: is missing: use server or agent, or remove the k3s section"}},
		{"unknown role", config.K3s{Role: "master"}, []string{`node.k3s.role: "master" is not a k3s role: use server or agent`}},
		{"agent without a server", config.K3s{Role: config.K3sAgent}, []string{
			"node.k3s.server: is required for an agent: use, for example, https://192.168.1.11:6443",
		}},
		{"joining without a token", config.K3s{Role: config.K3sServer, Server: url}, []string{
			"node.k3s.token: is required to join a server: use the server's token",
		}},
		{"invalid server and token", config.K3s{Role: config.K3sAgent, Server: "http://10.5.0.1:6443", Token: "two words"}, []string{
			`node.k3s.server: "http://10.5.0.1:6443" is not the https URL of a server: use, for example, https://192.168.1.11:6443`,
			"node.k3s.token: contains spaces or characters other than printable ASCII: copy the whole line of /var/lib/rancher/k3s/server/token from a server, or choose a long random string",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			cfg := nodeWithDNS(t)
			cfg.Node.K3s = tc.k3s

			err := cfg.Validate(now())
			if tc.want == nil {
				require.NoError(t, err)

				return
			}

			require.Equal(t, tc.want, problems(t, err))
		})
	}
}

func TestK3sRejectsInvalidServerURLs(t *testing.T) {
	for _, url := range []string{
		"10.5.0.1", "10.5.0.1:6443", "https://", "https://:6443", "https://10.5.0.1:0", "https://10.5.0.1:70000", "https://10.5.0.1:x",
		"https://10.5.0.1:6443/cacerts", "https://10.5.0.1?a=b", "https://10.5.0.1#a", "https://me:hunter2@10.5.0.1", "https://a b", "\n",
	} {
		cfg := nodeWithDNS(t)
		cfg.Node.K3s = config.K3s{Role: config.K3sAgent, Server: url, Token: "0123456789abcdef"}

		got := problems(t, cfg.Validate(now()))
		require.Len(t, got, 1, url)
		require.Contains(t, got[0], "node.k3s.server: ", url)
		require.NotContains(t, got[0], "hunter2")
	}
}

func TestK3sErrorsOmitToken(t *testing.T) {
	for _, token := range []string{"hunter2\n", "hunter2 ", "hunter2\x00", "hunter2ü", strings.Repeat("hunter2", 100)} {
		cfg := nodeWithDNS(t)
		cfg.Node.K3s = config.K3s{Role: config.K3sServer, Token: token}

		got := problems(t, cfg.Validate(now()))
		require.Len(t, got, 1)
		require.NotContains(t, got[0], "hunter2")
	}
}

func TestKubeconfigDefaultsToK3s(t *testing.T) {
	cfg := node(t)
	require.Empty(t, cfg.Kubeconfig(), "no claims are provisioned")

	cfg.Node.K3s.Role = config.K3sServer
	require.Equal(t, "/etc/rancher/k3s/k3s.yaml", cfg.Kubeconfig())

	cfg.Cluster.Kubernetes.Kubeconfig = "/var/lib/antler/kubeconfig"
	require.Equal(t, "/var/lib/antler/kubeconfig", cfg.Kubeconfig(), "the configured path takes precedence")
}
