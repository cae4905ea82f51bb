package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
)

// AnyNode makes AwaitProblem accept a problem of any node, or of the whole cluster.
const AnyNode = ""

// AwaitProblem waits until the status has a problem with the reason code on the node.
//
// Where one reason has several causes, the problem's text must also contain each of terms. A term should be a stable
// name, such as a command or a configuration key, because messages may be reworded.
func (c *Cluster) AwaitProblem(ctx context.Context, reason, node string, terms ...string) error {
	what := strings.Join(strings.Fields(fmt.Sprintf("problem %s %s %s", reason, node, strings.Join(terms, ", "))), " ")

	return c.AwaitStatus(ctx, what, func(status *antlerv1.ClusterStatus) bool {
		return HasProblem(status, reason, node, terms...)
	})
}

// AwaitNoCandidate waits until the Raft leader has found that no replica is eligible to serve. NOT_SERVING is also
// reported during a normal failover; only in this state does it advise a forced one.
func (c *Cluster) AwaitNoCandidate(ctx context.Context) error {
	return c.AwaitProblem(ctx, "NOT_SERVING", AnyNode, "antlerctl failover")
}

// AwaitStatus waits until the status satisfies the condition, which what describes.
func (c *Cluster) AwaitStatus(ctx context.Context, what string, condition func(*antlerv1.ClusterStatus) bool) error {
	return c.await(ctx, what, func(status *antlerv1.ClusterStatus) string {
		if condition(status) {
			return ""
		}

		return describeProblems(status)
	})
}

// HasProblem reports whether the status has the problem that AwaitProblem waits for.
func HasProblem(status *antlerv1.ClusterStatus, reason, node string, terms ...string) bool {
	return slices.ContainsFunc(status.GetProblems(), func(p *antlerv1.Problem) bool {
		absent := func(term string) bool { return !strings.Contains(p.GetSummary()+"\n"+p.GetAdvice(), term) }

		return p.GetReason() == reason && (node == AnyNode || p.GetNode() == node) && !slices.ContainsFunc(terms, absent)
	})
}

// NodeStatus returns the named node's part of the status, or nil.
func NodeStatus(status *antlerv1.ClusterStatus, name string) *antlerv1.NodeStatus {
	for _, node := range status.GetNodes() {
		if node.GetName() == name {
			return node
		}
	}

	return nil
}

// AwaitSplitBrain waits until every node knows of a split brain, and the status reports the failed replica. A node
// learns of another node's replica only with that node's next report.
func (c *Cluster) AwaitSplitBrain(ctx context.Context) error {
	return c.AwaitStatus(ctx, "a split brain that every node knows of", func(status *antlerv1.ClusterStatus) bool {
		unaware := func(m *Machine) bool { return !c.knowsOfSplitBrain(ctx, m) }

		return HasProblem(status, "REPLICA_FAILED", AnyNode) && !slices.ContainsFunc(c.Machines, unaware)
	})
}

func (c *Cluster) knowsOfSplitBrain(ctx context.Context, m *Machine) bool {
	type nodeReport struct {
		Alive  bool `json:"alive"`
		Report struct {
			Replica struct {
				SplitBrain bool `json:"splitBrain"`
			} `json:"replica"`
		} `json:"report"`
	}

	reports, err := Resources[nodeReport](ctx, c, m, "report")

	return err == nil && slices.ContainsFunc(reports, func(r nodeReport) bool { return r.Alive && r.Report.Replica.SplitBrain })
}

// Resources returns the specs of the machine's resources of one type, each decoded from JSON into a T.
func Resources[T any](ctx context.Context, c *Cluster, m *Machine, resourceType string) ([]T, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	conn, err := c.Dial(m)
	if err != nil {
		return nil, err
	}
	defer conn.Close()

	response, err := antlerv1.NewNodeServiceClient(conn).GetResources(ctx, &antlerv1.GetResourcesRequest{Type: resourceType})
	if err != nil {
		return nil, fmt.Errorf("get %s on %s: %w", resourceType, m.Name, err)
	}

	specs := make([]T, len(response.GetResources()))

	for i, resource := range response.GetResources() {
		err = json.Unmarshal([]byte(resource.GetJson()), &specs[i])
		if err != nil {
			return nil, fmt.Errorf("decode %s %s of %s: %w", resourceType, resource.GetId(), m.Name, err)
		}
	}

	return specs, nil
}
