package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config/gen"
	"antler/services/health"
)

// AwaitServing waits until a master serves on a node other than except, and returns that node. A node whose power was
// cut does not count, although the status lists it as active until its loss is detected.
func (c *Cluster) AwaitServing(ctx context.Context, except string) (*Machine, error) {
	var serving *Machine

	err := c.await(ctx, "a serving master", func(status *antlerv1.ClusterStatus) string {
		node := status.GetServing().GetNode()
		if node == "" || node == except || status.GetServing().GetPhase() != "serving" || len(status.GetServing().GetAddresses()) < len(c.file.Floating) {
			return fmt.Sprintf("active node %q, phase %q", node, status.GetServing().GetPhase())
		}

		if !c.Machine(node).On() {
			return node + " is reported as active, but is powered off"
		}

		serving = c.Machine(node)

		return ""
	})

	return serving, err
}

// AwaitLeader waits until the node is the Raft leader.
func (c *Cluster) AwaitLeader(ctx context.Context, name string) error {
	return c.await(ctx, name+" to become the Raft leader", func(status *antlerv1.ClusterStatus) string {
		if leader := status.GetAuthority().GetLeader(); leader != name {
			return fmt.Sprintf("the leader is %q", leader)
		}

		return ""
	})
}

// AwaitAlive waits until the status reports the node as alive.
func (c *Cluster) AwaitAlive(ctx context.Context, name string) error {
	return c.await(ctx, name+" to be reachable", func(status *antlerv1.ClusterStatus) string {
		for _, node := range status.GetNodes() {
			if node.GetName() == name && node.GetAlive() {
				return ""
			}
		}

		return "it is unreachable"
	})
}

// AwaitHealthy waits until the status has no problem: the replicas are up to date, every node is alive, and every
// chunkserver is connected.
func (c *Cluster) AwaitHealthy(ctx context.Context) error {
	return c.await(ctx, "a healthy cluster", func(status *antlerv1.ClusterStatus) string {
		problems := status.GetProblems()
		if status.GetHealth() == antlerv1.Health_HEALTH_OK || len(problems) > 0 && !slices.ContainsFunc(problems, c.unexpected) && status.GetServing().GetNode() != "" {
			return ""
		}

		return describeProblems(status)
	})
}

// unexpected reports whether a problem makes the cluster unhealthy. A single metadata node or chunkserver always causes
// a warning. NODE_UNSTABLE lasts for half a minute after two faults of a node, which is longer than a native test.
func (c *Cluster) unexpected(p *antlerv1.Problem) bool {
	switch p.GetReason() {
	case "ONE_REPLICA":
		return len(c.MetadataNodes()) > 1
	case "ONE_COPY":
		return slices.ContainsFunc(c.file.Nodes[1:], func(n gen.Node) bool { return len(n.Chunks) > 0 })
	case "MOUNT_RESTARTED":
		// It stays for ten minutes after the mount has recovered.
		return false
	case "NODE_UNSTABLE":
		return !c.Image.Native()
	}

	return true
}

// Reasons of two problems that MooseFS resolves by itself. A chunk that was allocated to a client and never created counts
// as missing for up to an hour (docs/limits.md); reading the data back shows whether anything is lost. Re-replication
// starts five minutes after a chunkserver was lost, so that a reboot causes none.
const (
	chunksWithoutCopy = "CHUNKS_WITHOUT_COPY"
	chunksEndangered  = "CHUNKS_ENDANGERED"
)

// AwaitSettled waits until all nodes, services and replicas are healthy. It ignores chunks that MooseFS has yet to
// repair or re-replicate.
func (c *Cluster) AwaitSettled(ctx context.Context) error {
	return c.awaitHealthyExcept(ctx, "the cluster to recover", chunksWithoutCopy, chunksEndangered)
}

// AwaitCopies is AwaitSettled, and also waits until every chunk that was created has all its copies.
func (c *Cluster) AwaitCopies(ctx context.Context) error {
	return c.awaitHealthyExcept(ctx, "all chunks to be fully replicated", chunksWithoutCopy)
}

// AwaitNodeHealthy waits until the cluster reports the node as healthy, regardless of other nodes' problems.
func (c *Cluster) AwaitNodeHealthy(ctx context.Context, name string) error {
	return c.await(ctx, name+" to become healthy", func(status *antlerv1.ClusterStatus) string {
		return health.NodeProblem(status, name)
	})
}

// AwaitUpgradable waits until the node would accept an upgrade.
func (c *Cluster) AwaitUpgradable(ctx context.Context, name string) error {
	return c.await(ctx, name+" to be allowed to restart", func(status *antlerv1.ClusterStatus) string {
		if status.GetSpace().GetChunkservers() > 1 && HasProblem(status, chunksEndangered, AnyNode) {
			return describeProblems(status)
		}

		return health.RestartBlocker(status, name)
	})
}

func (c *Cluster) awaitHealthyExcept(ctx context.Context, what string, ignored ...string) error {
	return c.await(ctx, what, func(status *antlerv1.ClusterStatus) string {
		for _, p := range status.GetProblems() {
			if c.unexpected(p) && !slices.Contains(ignored, p.GetReason()) {
				return describeProblems(status)
			}
		}

		if status.GetServing().GetNode() == "" {
			return "no active master"
		}

		return ""
	})
}

func describeProblems(status *antlerv1.ClusterStatus) string {
	text := status.GetHealth().String()
	for _, p := range status.GetProblems() {
		text += fmt.Sprintf("; %s %s: %s", p.GetReason(), p.GetNode(), p.GetSummary())
	}

	return text
}

// pollInterval returns the time between two status calls. Each takes much processor time from an emulated node.
func (c *Cluster) pollInterval() time.Duration {
	if c.Image.Native() {
		return 100 * time.Millisecond
	}

	return time.Second
}

// GapTooLong reports whether a gap in client service exceeds the promised time by more than a slow host explains.
func GapTooLong(gap, promised time.Duration) bool { return gap > max(4*promised, time.Minute) }

// logInterval is how often a long wait logs what it is waiting for.
const logInterval = 20 * time.Second

// await polls the status until unmet returns "".
func (c *Cluster) await(ctx context.Context, what string, unmet func(*antlerv1.ClusterStatus) string) error {
	ticker := time.NewTicker(c.pollInterval())
	defer ticker.Stop()

	last, logged := "no node responded", time.Now()

	for {
		status, err := c.Status(ctx)
		if err == nil {
			last = unmet(status)
			if last == "" {
				return nil
			}
		} else if !errors.Is(err, context.Canceled) && ctx.Err() == nil {
			last = err.Error()
		}

		if time.Since(logged) > logInterval {
			c.Logf("waiting for %s: %s", what, last)
			logged = time.Now()
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w: %s", what, ctx.Err(), last)
		case <-ticker.C:
		}
	}
}
