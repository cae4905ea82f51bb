package lab

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/services/health"
)

// AwaitServing waits until a master serves, other than on the node not. The status names one whose
// power was cut until it is missed: that one does not count.
func (c *Cluster) AwaitServing(ctx context.Context, not string) (*Machine, error) {
	var serving *Machine

	err := c.await(ctx, "a serving master", func(status *antlerv1.ClusterStatus) string {
		node := status.GetServing().GetNode()
		if node == "" || node == not || status.GetServing().GetPhase() != "serving" || len(status.GetServing().GetAddresses()) < len(c.file.Floating) {
			return fmt.Sprintf("served by %q, phase %q", node, status.GetServing().GetPhase())
		}

		if !c.Machine(node).On() {
			return node + " is said to serve, and is off"
		}

		serving = c.Machine(node)

		return ""
	})

	return serving, err
}

// AwaitLeader waits until the node leads the quorum.
func (c *Cluster) AwaitLeader(ctx context.Context, name string) error {
	return c.await(ctx, name+" to lead the quorum", func(status *antlerv1.ClusterStatus) string {
		if leader := status.GetAuthority().GetLeader(); leader != name {
			return fmt.Sprintf("%q leads", leader)
		}

		return ""
	})
}

// AwaitHeard waits until the others hear of the node.
func (c *Cluster) AwaitHeard(ctx context.Context, name string) error {
	return c.await(ctx, name+" to be heard of", func(status *antlerv1.ClusterStatus) string {
		for _, node := range status.GetNodes() {
			if node.GetName() == name && node.GetAlive() {
				return ""
			}
		}

		return "no word from it"
	})
}

// AwaitHealthy waits until everything is as it should be: both replicas up to
// date, every node alive, every chunkserver there.
func (c *Cluster) AwaitHealthy(ctx context.Context) error {
	return c.await(ctx, "a healthy cluster", func(status *antlerv1.ClusterStatus) string {
		if status.GetHealth() == antlerv1.Health_HEALTH_OK {
			return ""
		}

		return problems(status)
	})
}

// Reasons of two problems that MooseFS resolves by itself. A chunk that was allocated to a client and never created counts
// as missing for up to an hour (docs/limits.md); reading the data back shows whether anything is lost. Re-replication
// starts five minutes after a chunkserver was lost, so that a reboot causes none.
const (
	chunksWithoutCopy = "CHUNKS_WITHOUT_COPY"
	chunksEndangered  = "CHUNKS_ENDANGERED"
)

// AwaitSettled waits until all nodes, services and replicas are as they should
// be. Chunks that MooseFS has yet to look after don't count.
func (c *Cluster) AwaitSettled(ctx context.Context) error {
	return c.awaitAllBut(ctx, "a cluster that has healed", chunksWithoutCopy, chunksEndangered)
}

// AwaitCopies waits until every chunk that was ever made has all its copies, too.
func (c *Cluster) AwaitCopies(ctx context.Context) error {
	return c.awaitAllBut(ctx, "all copies of all chunks", chunksWithoutCopy)
}

// AwaitMember waits until the node is healthy in the cluster's eyes, whatever is wrong with others.
func (c *Cluster) AwaitMember(ctx context.Context, name string) error {
	return c.await(ctx, name+" to take part again", func(status *antlerv1.ClusterStatus) string {
		return health.NodeProblem(status, name)
	})
}

// AwaitUpgradable waits until the node would be upgraded if it were asked to.
func (c *Cluster) AwaitUpgradable(ctx context.Context, name string) error {
	return c.await(ctx, name+" to be one that may restart", func(status *antlerv1.ClusterStatus) string {
		return health.RestartBlocker(status, name)
	})
}

func (c *Cluster) awaitAllBut(ctx context.Context, what string, ignored ...string) error {
	return c.await(ctx, what, func(status *antlerv1.ClusterStatus) string {
		for _, p := range status.GetProblems() {
			if !slices.Contains(ignored, p.GetReason()) {
				return problems(status)
			}
		}

		if status.GetServing().GetNode() == "" {
			return "nobody serves"
		}

		return ""
	})
}

func problems(status *antlerv1.ClusterStatus) string {
	text := status.GetHealth().String()
	for _, p := range status.GetProblems() {
		text += fmt.Sprintf("; %s %s: %s", p.GetReason(), p.GetNode(), p.GetSummary())
	}

	return text
}

// pollInterval: each question takes an emulated node's time from what is waited for.
const pollInterval = time.Second

// Late reports whether clients were told nothing for longer than a slow machine explains, where so
// much is promised.
func Late(gap, promised time.Duration) bool { return gap > max(4*promised, time.Minute) }

// sayEvery is how often a wait that goes on says what for.
const sayEvery = 20 * time.Second

// await asks whichever node answers until unmet returns "".
func (c *Cluster) await(ctx context.Context, what string, unmet func(*antlerv1.ClusterStatus) string) error {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()

	last, said := "no node answered", time.Now()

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

		if time.Since(said) > sayEvery {
			c.Say("waiting for %s: %s", what, last)
			said = time.Now()
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w: %s", what, ctx.Err(), last)
		case <-ticker.C:
		}
	}
}
