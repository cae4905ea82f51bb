package lab

import (
	"context"
	"fmt"
	"slices"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/services/host/wait"
)

// replaceCommand gives a voter a new Raft store.
const replaceCommand = "antlerctl node replace"

// previewAttempts is how often ReplaceNode tries its dry run.
const previewAttempts = 3

// NeedsReplacement reports whether a problem of the node advises `antlerctl node replace`.
func NeedsReplacement(status *antlerv1.ClusterStatus, node string) bool {
	return slices.ContainsFunc(status.GetProblems(), func(p *antlerv1.Problem) bool {
		return HasProblem(status, p.GetReason(), node, replaceCommand)
	})
}

// AwaitSettledReplacing is AwaitSettled for a cluster in which the machine may have lost its Raft store. If the status
// advises `antlerctl node replace` for it, that command is run once. The result says whether it was.
func (c *Cluster) AwaitSettledReplacing(ctx context.Context, m *Machine) (replaced bool, err error) {
	needed := false

	err = c.AwaitStatus(ctx, "the recovery of "+m.Name+", or the advice to replace it", func(status *antlerv1.ClusterStatus) bool {
		serving := status.GetServing().GetNode() != ""
		needed = serving && NeedsReplacement(status, m.Name)

		return needed || serving && !slices.ContainsFunc(status.GetProblems(), func(p *antlerv1.Problem) bool {
			return c.unexpected(p) && p.GetReason() != chunksWithoutCopy && p.GetReason() != chunksEndangered
		})
	})
	if err != nil || !needed {
		return false, err
	}

	if err = c.ReplaceNode(ctx, m); err != nil {
		return false, err
	}

	return true, c.AwaitSettled(ctx)
}

// ReplaceNode runs `antlerctl node replace` for the machine on another one, with the store that a dry run names.
func (c *Cluster) ReplaceNode(ctx context.Context, m *Machine) error {
	via := c.Machine(c.Others(m)[0])

	conn, err := c.Dial(via)
	if err != nil {
		return err
	}
	defer conn.Close()

	// Retry, because the leader may still have a connection to the machine's previous boot.
	var plan *antlerv1.ReplaceNodeResponse

	for attempt := 1; ; attempt++ {
		plan, err = antlerv1.NewClusterServiceClient(conn).ReplaceNode(ctx, &antlerv1.ReplaceNodeRequest{Node: m.Name})
		if err == nil {
			break
		}

		if attempt == previewAttempts || wait.Sleep(ctx, time.Second) != nil {
			return fmt.Errorf("preview the replacement of %s: %w", m.Name, err)
		}
	}

	c.Logf("%s: replacing its Raft store %s", m.Name, plan.GetOldStore())

	_, err = via.Console().Run(ctx, fmt.Sprintf("%s %s --forget %s --reason 'a test'", replaceCommand, m.Name, plan.GetOldStore()))

	return err
}
