package lab

import (
	"context"
	"slices"

	antlerv1 "antler/api/antler/v1"
)

// AwaitFollower waits until the standby node has a follower that receives changes and keeps up.
func (c *Cluster) AwaitFollower(ctx context.Context) error {
	return c.await(ctx, "a follower", func(status *antlerv1.ClusterStatus) string {
		if slices.ContainsFunc(status.GetNodes(), hasFollower) {
			return ""
		}

		for _, node := range status.GetNodes() {
			if node.GetFollower() != nil && !node.GetServing() {
				return node.GetName() + ": " + node.GetFollower().String()
			}
		}

		return "no node reports one"
	})
}

// AwaitNoFollower waits until no node has such a follower.
func (c *Cluster) AwaitNoFollower(ctx context.Context) error {
	return c.await(ctx, "the follower to disappear", func(status *antlerv1.ClusterStatus) string {
		if slices.ContainsFunc(status.GetNodes(), hasFollower) {
			return "it is still ready"
		}

		return ""
	})
}

func hasFollower(node *antlerv1.NodeStatus) bool {
	follower := node.GetFollower()

	return !node.GetServing() && follower.GetPhase() == "ready" && follower.GetError() == "" && follower.GetLag() == 0
}
