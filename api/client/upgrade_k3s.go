package client

import (
	"context"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
)

// k3sServersFirst moves the k3s servers to the front and otherwise keeps the order. A kubelet must not be newer than
// the API server.
func (c *Client) k3sServersFirst(ctx context.Context, cluster *antlerv1.ClusterStatus, order []string) []string {
	roles := map[string]string{}

	for _, node := range cluster.GetNodes() {
		roles[node.GetName()] = node.GetK3S().GetRole()

		if node.GetK3S() == nil && node.GetAlive() {
			roles[node.GetName()] = c.WithNode(node.GetName()).k3sRole(ctx)
		}
	}

	var servers, others []string

	for _, name := range order {
		if roles[name] == string(config.K3sServer) {
			servers = append(servers, name)
		} else {
			others = append(others, name)
		}
	}

	return append(servers, others...)
}

// k3sRole reads the role from the K3sStatus resource of c's node, because older versions omit k3s from the cluster
// status. It returns "" if the node has no k3s or does not respond.
func (c *Client) k3sRole(ctx context.Context) string {
	var spec struct {
		Role string `json:"role"`
	}

	if c.readResource(ctx, "k3s", &spec) != nil {
		return ""
	}

	return spec.Role
}
