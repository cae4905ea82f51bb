package command

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the cluster status and any problems",
		Long: `Show the active node, the replication engine, the quorum, the storage space, each node with
its replica, and every problem with advice. With --node, show only what that node knows
locally. A voter that does not take part in Raft is not counted as available.

A follower holds the metadata in a standby node's memory. Its lag is the number of
changes that it is behind. Until it is ready, a failover loads the metadata from disk.

METALOGGER is the age of the newest change in the node's metalogger. Even an idle cluster
makes a change every 30 s. A replica is marked "(outdated)" if DRBD reports it as UpToDate
but the quorum has recorded that it may lack acknowledged writes. With raft replication, a
replica is Inconsistent while it catches up.

The exit code is 0 whenever a node responds. Scripts should check .cluster.health in the
JSON output.`,
		Example: "  antlerctl status\n  antlerctl status -n n2          # as n2 sees it\n  antlerctl status -o json | jq -r .cluster.serving.node",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.GetStatus,
				&antlerv1.GetStatusRequest{Local: a.node != "", Retained: a.node == ""})
			if err != nil {
				return err
			}

			if c := reply.GetCluster(); a.node == "" && len(c.GetNodes()) > 1 && !c.GetAuthority().GetQuorum() {
				defer a.note("If only %s is cut off, the other nodes still serve: select one of them with --node.", c.GetAnsweredBy())
			}

			return a.show(reply, func(w io.Writer) error { return showStatus(w, reply.GetCluster()) })
		},
	}
}

// showStatus prints the status as text.
func showStatus(out io.Writer, c *antlerv1.ClusterStatus) error {
	w := &strings.Builder{}

	health := strings.TrimPrefix(c.GetHealth().String(), "HEALTH_")

	head := [][2]string{
		{"cluster", fmt.Sprintf("%s is %s", c.GetName(), health)},
		{"active", activeLine(c)},
		{"engine", engineLine(c)},
		{"quorum", quorumLine(c.GetAuthority())},
		{"space", spaceLine(c.GetSpace())},
	}

	if retained := c.GetSpace().GetRetained(); retained != nil {
		head = append(head, [2]string{"retained", retainedLine(retained)})
	}

	for _, node := range c.GetNodes() {
		if follower := node.GetFollower(); follower != nil {
			head = append(head, [2]string{"follower", followerLine(node.GetName(), follower)})
		}
	}

	for _, line := range head {
		fmt.Fprintf(w, "%-8s %s\n", line[0], line[1])
	}

	fmt.Fprintln(w)

	rows := [][]string{{"NODE", "ADDRESS", "STATE", "REPLICA", "METALOGGER", "SERVICES", "ROLES"}}
	for _, node := range c.GetNodes() {
		rows = append(rows, nodeRow(c, node))
	}

	err := table(w, rows)
	if err != nil {
		return err
	}

	showProblems(w, c.GetProblems())

	fmt.Fprintf(w, "\nreported by %s at %s\n", c.GetAnsweredBy(), c.GetTime().AsTime().Format(time.RFC3339))

	_, err = io.WriteString(out, w.String())

	return err
}

// showProblems prints each problem once. Consecutive problems with the same advice form a group, and the advice follows
// the group.
func showProblems(w io.Writer, problems []*antlerv1.Problem) {
	type group struct {
		lines  []string
		advice string
	}

	var groups []group

	seen := map[[2]string]bool{}

	for _, problem := range problems {
		line, advice := "WARNING: "+problem.GetSummary(), problem.GetAdvice()
		if problem.GetSeverity() == antlerv1.Problem_SEVERITY_ERROR {
			line = "ERROR: " + problem.GetSummary()
		}

		if seen[[2]string{line, advice}] {
			continue
		}

		seen[[2]string{line, advice}] = true

		if last := len(groups) - 1; last >= 0 && advice != "" && groups[last].advice == advice {
			groups[last].lines = append(groups[last].lines, line)
		} else {
			groups = append(groups, group{[]string{line}, advice})
		}
	}

	for _, g := range groups {
		fmt.Fprintf(w, "\n%s\n", strings.Join(g.lines, "\n"))

		if g.advice != "" {
			fmt.Fprintf(w, "  -> %s\n", g.advice)
		}
	}
}

func activeLine(c *antlerv1.ClusterStatus) string {
	serving := c.GetServing()
	if serving.GetNode() == "" {
		return "none"
	}

	parts := []string{serving.GetNode()}

	if serving.Since != nil {
		since := serving.GetSince().AsTime()
		parts[0] += fmt.Sprintf(" since %s (%s)", since.Format(time.RFC3339), formatDuration(c.GetTime().AsTime().Sub(since)))
	}

	parts = append(parts, fmt.Sprintf("epoch %d", serving.GetEpoch()))

	if serving.GetMasterVersion() != "" {
		parts = append(parts, "mfsmaster "+serving.GetMasterVersion())
	}

	return strings.Join(append(parts, serving.GetAddresses()...), ", ")
}

// engineLine names the replication engine and the timing profile. Older nodes report neither, and have only drbd.
func engineLine(c *antlerv1.ClusterStatus) string {
	line := cmp.Or(c.GetReplication(), "drbd")

	if timing := c.GetTiming(); timing != nil {
		line += fmt.Sprintf(", timing profile %s (lease %s)", timing.GetProfile(), timing.GetLease().AsDuration())
	}

	return line
}

func quorumLine(authority *antlerv1.Authority) string {
	leader := "no leader"
	if authority.GetQuorum() && authority.GetLeader() != "" {
		leader = "leader " + authority.GetLeader()
	}

	return fmt.Sprintf("%s, %d of %d voters available", leader, authority.GetVotersAlive(), authority.GetVoters())
}

func followerLine(node string, follower *antlerv1.Follower) string {
	line := fmt.Sprintf("%s is %s", node, follower.GetPhase())
	if follower.GetMetaVersion() > 0 {
		line += fmt.Sprintf(" at version %d, lag %d", follower.GetMetaVersion(), follower.GetLag())
	}

	if follower.GetError() != "" {
		line += ": " + follower.GetError()
	}

	return line
}

func spaceLine(space *antlerv1.Space) string {
	if space.GetTotalBytes() == 0 && space.GetChunkservers() == 0 {
		return fmt.Sprintf("unknown, %d chunkservers configured", space.GetChunkserversExpected())
	}

	return fmt.Sprintf("%s free of %s, %d of %d chunkservers connected, %d chunks",
		formatSize(space.GetFreeBytes()), formatSize(space.GetTotalBytes()), space.GetChunkservers(), space.GetChunkserversExpected(), space.GetChunks())
}

func nodeRow(c *antlerv1.ClusterStatus, node *antlerv1.NodeStatus) []string {
	return []string{
		node.GetName(), node.GetAddress(), nodeState(node), replicaState(node, c.GetAuthority().GetFormed()),
		metaloggerState(node, c.GetTime().AsTime()), servicesState(node), strings.Join(node.GetRoles(), ","),
	}
}

func nodeState(node *antlerv1.NodeStatus) string {
	if !node.GetAlive() {
		return "DOWN"
	}

	state := "up"
	if node.GetServing() {
		state = "active"
	}

	if node.GetLeader() {
		state += ",leader"
	}

	switch {
	case node.GetJoining():
		state += ",joining"
	case node.GetNotVoting() != "":
		state += ",not-voting"
	}

	if node.GetLeaving() {
		state += ",leaving"
	}

	if node.GetUnstable() {
		state += ",unstable"
	}

	return state
}

// replicaState describes the node's replica. Until the cluster is formed, the quorum tracks no replica as up to date.
func replicaState(node *antlerv1.NodeStatus, formed bool) string {
	replica := node.GetReplica()

	switch {
	case replica == nil:
		return "-"
	case !node.GetAlive():
		return "unknown"
	case replica.GetPhase() != "up":
		return replica.GetPhase()
	}

	state := strings.TrimSpace(replica.GetRole() + " " + replica.GetDisk())
	if replica.GetSyncPercent() < 100 && replica.GetDisk() != "UpToDate" {
		state += fmt.Sprintf(" %.0f%%", replica.GetSyncPercent())
	}

	// A disconnected replica can still call itself UpToDate, which would contradict the problem list.
	if formed && replica.GetDisk() == "UpToDate" && !replica.GetUpToDate() {
		state += " (outdated)"
	}

	return state
}

// metaloggerState returns the age of the newest change in the node's metalogger.
func metaloggerState(node *antlerv1.NodeStatus, now time.Time) string {
	logger := node.GetMetalogger()

	switch {
	case logger == nil:
		return "-"
	case !node.GetAlive():
		return "unknown"
	case logger.LastChange == nil:
		return "empty"
	default:
		return formatDuration(max(0, now.Sub(logger.GetLastChange().AsTime()))) + " ago"
	}
}

func servicesState(node *antlerv1.NodeStatus) string {
	switch {
	case !node.GetAlive():
		return "unknown"
	case len(node.GetServicesDown()) > 0:
		return "not running: " + strings.Join(node.GetServicesDown(), ",")
	case node.GetK3S() != nil && !node.GetK3S().GetReady():
		return "k3s not ready"
	default:
		return "ok"
	}
}

// formatDuration formats d with at most two units.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour

	switch {
	case d < time.Minute:
		return d.Truncate(time.Second).String()
	case d < time.Hour:
		return fmt.Sprintf("%dm%ds", d/time.Minute, d%time.Minute/time.Second)
	case d < day:
		return fmt.Sprintf("%dh%dm", d/time.Hour, d%time.Hour/time.Minute)
	default:
		return fmt.Sprintf("%dd%dh", d/day, d%day/time.Hour)
	}
}
