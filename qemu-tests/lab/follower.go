package lab

import (
	"context"
	"slices"

	antlerv1 "antler/api/antler/v1"
)

// AwaitFollower waits until every powered-on standby node has a follower that receives changes and keeps up.
func (c *Cluster) AwaitFollower(ctx context.Context) error {
	return c.await(ctx, "a follower", func(status *antlerv1.ClusterStatus) string {
		for _, m := range c.MetadataNodes() {
			if node := NodeStatus(status, m.Name); m.On() && !node.GetServing() && !hasFollower(node) {
				return m.Name + ": " + node.GetFollower().String()
			}
		}

		if !slices.ContainsFunc(status.GetNodes(), hasFollower) {
			return "no node reports one"
		}

		return ""
	})
}

// AwaitNoFollower waits until the machine has no such follower.
func (c *Cluster) AwaitNoFollower(ctx context.Context, m *Machine) error {
	return c.await(ctx, "the follower to disappear", func(status *antlerv1.ClusterStatus) string {
		if hasFollower(NodeStatus(status, m.Name)) {
			return "it is still ready"
		}

		return ""
	})
}

func hasFollower(node *antlerv1.NodeStatus) bool {
	follower := node.GetFollower()

	return !node.GetServing() && follower.GetPhase() == "ready" && follower.GetError() == "" && follower.GetLag() == 0
}
