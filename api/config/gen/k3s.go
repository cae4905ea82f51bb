package gen

import (
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"antler/api/config"
)

// sharedK3sKeys must be equal on all servers. k3s refuses to join otherwise (CriticalControlArgs in its
// pkg/daemons/config), and servers that differ in "disable" delete each other's components.
var sharedK3sKeys = []string{
	"cluster-cidr", "cluster-dns", "cluster-domain", "service-cidr", "disable", "disable-cloud-controller",
	"disable-helm-controller", "disable-network-policy", "egress-selector-mode", "embedded-registry", "flannel-backend",
	"flannel-external-ip", "flannel-ipv6-masq", "secrets-encryption", "secrets-encryption-provider", "supervisor-metrics",
}

// ownK3sServers returns the sorted names of the servers without a URL. A server with one belongs to another cluster.
func (f *ClusterFile) ownK3sServers() []string {
	var names []string

	for _, n := range f.Nodes {
		if isOwnServer(n.K3s) {
			names = append(names, n.Name)
		}
	}

	// The first server creates the cluster, so the order must not depend on that of the file.
	slices.Sort(names)

	return names
}

// k3sServers returns the servers that share an embedded etcd. A single server uses SQLite.
func (f *ClusterFile) k3sServers() []string {
	names := f.ownK3sServers()
	if len(names) < 2 || f.hasSeparateK3sServers() {
		return nil
	}

	return names
}

// hasSeparateK3sServers reports whether the file has several servers that cannot share an embedded etcd, because their
// number is even or none has a token, in a form that release 3c1fa3d accepted. They start as they did then: each on
// its own, unless the operator's config.yaml connects them, for example to an external datastore.
func (f *ClusterFile) hasSeparateK3sServers() bool {
	servers, token := 0, false

	for _, n := range f.Nodes {
		k := n.K3s
		if k.Config != "" || k.Registries != "" || k.Role == config.K3sAgent && k.Server == "" {
			return false
		}

		if isOwnServer(k) {
			servers++
			token = token || k.Token != ""
		}
	}

	return servers > 1 && (servers%2 == 0 || !token)
}

func isOwnServer(k config.K3s) bool { return k.Role == config.K3sServer && k.Server == "" }

// k3sCheck compares the k3s settings of nodes that are each valid on their own.
type k3sCheck struct {
	nodes []*config.Config
	// first is the first of the cluster's own servers, or nil.
	first     *config.Config
	byAddress map[netip.Addr]*config.Config
	problems  config.Problems
}

// checkK3s returns the k3s settings with which the nodes would not form one cluster.
func checkK3s(nodes []*config.Config) config.Problems {
	c := k3sCheck{nodes: nodes, byAddress: map[netip.Addr]*config.Config{}}

	for i, node := range nodes {
		c.byAddress[node.Cluster.Nodes[i].Address] = node

		if c.first == nil && isOwnServer(node.Node.K3s) {
			c.first = node
		}
	}

	for i, node := range nodes {
		if node.Node.K3s.Enabled() {
			c.checkJoin(i)
			c.checkEtcdServer(i)
		}
	}

	return c.problems
}

func (c *k3sCheck) add(i int, key, reason, hint string) {
	c.problems = append(c.problems, config.Problem{Path: fmt.Sprintf("nodes[%d].%s", i, key), Reason: reason, Hint: hint})
}

// k3sSettings returns the extra settings of a node that has passed validation.
func k3sSettings(node *config.Config) map[string][]string {
	settings, _ := node.Node.K3s.Settings()

	return settings
}

// checkJoin checks that a node which joins this cluster names a server, and has its token.
func (c *k3sCheck) checkJoin(i int) {
	k3s := c.nodes[i].Node.K3s
	target := c.byAddress[serverAddress(k3s.Server)]

	if k3s.Server == "" && len(c.nodes[i].Cluster.K3sServers) > 0 {
		target = c.first
	}

	switch {
	case target == nil:
		// The node joins no server, or one outside this cluster.
	case target.Node.K3s.Role != config.K3sServer:
		c.add(i, "k3s.server", fmt.Sprintf("is the address of %s, which is not a k3s server", target.Node.Name), "use the address of a node with role: server")
	case target.Node.K3s.Token != "" && k3sPassword(k3s.Token) != k3sPassword(target.Node.K3s.Token) && !mayUseOtherToken(k3s, target):
		c.add(i, "k3s.token", "differs from the token of "+target.Node.Name, "use the same token on all nodes")
	}
}

// serverAddress returns the host of a k3s server URL, or the zero value if that is not an IP address.
func serverAddress(server string) netip.Addr {
	parsed, err := url.Parse(server)
	if err != nil {
		return netip.Addr{}
	}

	address, _ := netip.ParseAddr(parsed.Hostname())

	return address
}

// k3sPassword returns the password of a token, which is either that password or K10HASH::USER:PASSWORD.
func k3sPassword(token string) string {
	if _, credentials, found := strings.Cut(token, "::"); found && strings.HasPrefix(token, "K10") {
		if _, password, found := strings.Cut(credentials, ":"); found {
			return password
		}
	}

	return token
}

// mayUseOtherToken reports whether an agent uses the server's agent-token, or a token that the server has issued for
// agents: K10HASH::node:PASSWORD, or K10HASH::ID.SECRET from `k3s token create`.
func mayUseOtherToken(k3s config.K3s, server *config.Config) bool {
	issued := strings.HasPrefix(k3s.Token, "K10") && strings.Contains(k3s.Token, "::") && !strings.Contains(k3s.Token, "::server:")

	return k3s.Role == config.K3sAgent && (issued || slices.Contains(k3sSettings(server)["agent-token"], k3s.Token))
}

func (c *k3sCheck) checkEtcdServer(i int) {
	node := c.nodes[i]
	if !node.IsEtcdServer() {
		return
	}

	if servers := node.Cluster.K3sServers; len(servers)%2 == 0 && node.Node.Name == servers[len(servers)-1] {
		c.add(i, "k3s.role", fmt.Sprintf("makes %d k3s servers, and etcd needs an odd number", len(servers)), "use one, three or five servers")
	}

	own, first := k3sSettings(node), k3sSettings(c.first)

	for _, key := range []string{"datastore-endpoint", "https-listen-port", "supervisor-port"} {
		if own[key] != nil {
			c.add(i, "k3s.config", fmt.Sprintf("sets %s, which Antler manages if there are several servers", key), "remove it")
		}
	}

	for _, key := range sharedK3sKeys {
		if !slices.Equal(sortedItems(own[key]), sortedItems(first[key])) {
			c.add(i, "k3s.config", fmt.Sprintf("differs from that of %s in %s", c.first.Node.Name, key), "use the same value on all servers")
		}
	}
}

// sortedItems makes the spellings "a,b" and [b, a] equal.
func sortedItems(values []string) []string {
	return slices.Sorted(strings.SplitSeq(strings.Join(values, ","), ","))
}
