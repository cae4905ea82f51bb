package config

import "antler/api/constants"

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
	// Role enables k3s. A `server` runs the control plane and pods, and an `agent` runs only pods. The other `k3s` keys
	// require it. Default: k3s is disabled.
	Role K3sRole `yaml:"role,omitempty"`
	// Server is the URL of the k3s server to join, as `https://HOST:PORT`. It is required on agents; leave it empty on
	// the first server.
	Server string `yaml:"server,omitempty"`
	// Token is the secret with which servers and agents join: at most 512 printable ASCII characters, without spaces.
	// It is required if `server` is set. Without it, the first server generates one.
	Token string `yaml:"token,omitempty"`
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
