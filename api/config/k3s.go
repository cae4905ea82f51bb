package config

import (
	"slices"

	"antler/api/constants"
)

// K3sRole is the role of k3s on a node.
type K3sRole string

// k3s roles.
const (
	// K3sServer runs the control plane and pods.
	K3sServer K3sRole = "server"
	// K3sAgent runs pods.
	K3sAgent K3sRole = "agent"
)

// K3s configures k3s on the appliance image.
type K3s struct {
	// Role enables k3s. A `server` runs the control plane and pods, and an `agent` runs only pods. A single server
	// stores Kubernetes in SQLite. Three or five servers form one cluster with embedded etcd, which survives the loss of
	// a minority. The other `k3s` keys require it. Default: k3s is disabled.
	Role K3sRole `yaml:"role,omitempty"`
	// Server is the URL of the k3s server to join, as `https://HOST:PORT`. Agents require it, unless the cluster has
	// several servers. On a server, set it only to join servers outside this cluster.
	Server string `yaml:"server,omitempty"`
	// Token is the secret with which servers and agents join: at most 512 printable ASCII characters, without spaces.
	// It must be the same on all nodes. Only a single server may omit it, and then generates one.
	Token string `yaml:"token,omitempty"`
	// Registries is the text of k3s's `registries.yaml`, with mirrors and credentials. Write it as a block, after
	// `registries: |`. It is kept secret, like the token. Default: none.
	Registries string `yaml:"registries,omitempty"`
	// Config is additional text for k3s's `config.yaml`, such as `disable: [traefik]`. Write it as a block, after
	// `config: |`. `kubelet-arg` and `tls-san` are appended to Antler's values. The keys that select the node's name,
	// data directory, components and cluster are not allowed. It is kept secret, like the token. Default: none.
	Config string `yaml:"config,omitempty"`
}

// Enabled reports whether the node runs k3s.
func (k K3s) Enabled() bool { return k.Role != "" }

// Kubeconfig returns the path of the provisioner's kubeconfig: the configured one, or else k3s's if the node runs k3s.
// On an agent, k3s's file exists only if the operator installs it.
func (c *Config) Kubeconfig() string {
	if c.Cluster.Kubernetes.Kubeconfig == "" && c.Node.K3s.Enabled() {
		return constants.K3sKubeconfig
	}

	return c.Cluster.Kubernetes.Kubeconfig
}

// IsEtcdServer reports whether the node is one of several k3s servers that share an embedded etcd.
func (c *Config) IsEtcdServer() bool { return slices.Contains(c.Cluster.K3sServers, c.Node.Name) }
