package command

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) replicationCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "replication",
		Short:   "Move a metadata replica, or resolve a split brain (drbd only)",
		Example: "  antlerctl replication move                   # dry run: show which replica would move\n  antlerctl replication resolve --keep n2      # dry run: show both sides",
	}
	cmd.AddCommand(a.replicationMove(), a.replicationResolve())

	return cmd
}

const moveHelp = `Move one of the two metadata replicas to another node. The new replica resyncs from the
active node. With raft replication, use "antlerctl voters" instead.

  1. In the cluster file, give the new node the role "metadata" and a blank replica
     device. Remove both from the old node.
  2. Regenerate all configurations with "antlerctl gen config".
  3. Configure the new node and the node that keeps its replica.
  4. Run this command to see what would move, and again with --apply to move it.
  5. Configure the old node.

Service is not interrupted. There is only one complete replica until the resync finishes;
"antlerctl status" shows its progress. The data on the old node's disk is never used again.

The cluster records your name (from your certificate) and the reason.`

func (a *app) replicationMove() *cobra.Command {
	request := &antlerv1.MoveReplicaRequest{}

	cmd := &cobra.Command{
		Use:     "move [--apply --reason WHY]",
		Short:   "Move a metadata replica to the configured node",
		Long:    moveHelp,
		Example: "  antlerctl replication move                   # dry run: show which replica would move\n  antlerctl replication move --apply --reason \"retiring n2\"",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.MoveReplica, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showReplicaMove(w, reply) })
		},
	}
	cmd.Flags().BoolVar(&request.Apply, "apply", false, "move the replica instead of doing a dry run")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

func showReplicaMove(w io.Writer, reply *antlerv1.MoveReplicaResponse) error {
	from, to := reply.GetFrom(), reply.GetTo()
	fmt.Fprintf(w, "The replicas are on %s.\n", strings.Join(reply.GetReplicas(), " and "))

	text := fmt.Sprintf("This matches the configuration of %s.\n", reply.GetNode())

	switch {
	case reply.GetDone() && to != "":
		text = fmt.Sprintf("%s is resyncing; `antlerctl status` shows the progress. You can now configure %s.\n", to, from)
	case reply.GetRefused() != "":
		text = fmt.Sprintf("\nThe replica on %s would move to %s. This is not possible now: %s\n", from, to, reply.GetRefused())
	case !reply.GetDone():
		text = fmt.Sprintf("\nThe replica on %s would move to %s. There is only one complete replica until the resync finishes.\n\nNothing was changed. To proceed:\n  antlerctl replication move --apply --reason \"...\"\n", from, to)
	}

	_, err := fmt.Fprint(w, text)

	return err
}

const resolveHelp = `Resolve a split brain by discarding the changes that only one of the two replicas has.

A split brain can occur when an operator activates a node that lacks the other's writes
(failover --force, metadata restore), and the other node then returns. The replicas stay
disconnected, and service continues on one of them.

Without --discard this is a dry run that changes neither replica. It saves the metadata of
the side to be discarded as a source on that node (see "antlerctl metadata sources"). Then
it shows both sides, and the command that resolves the split brain.

With --discard, the quorum records your decision. That node saves its metadata again, and
then resyncs from the active node.

The cluster records your name (from your certificate) and the reason.`

func (a *app) replicationResolve() *cobra.Command {
	request := &antlerv1.ResolveSplitBrainRequest{}

	cmd := &cobra.Command{
		Use:     "resolve --keep NODE [--discard NODE --reason WHY]",
		Short:   "Resolve a split brain by discarding one replica's changes",
		Long:    resolveHelp,
		Example: "  antlerctl replication resolve --keep n2      # dry run: show both sides\n  antlerctl replication resolve --keep n2 --discard n1 --reason \"n1 was down while n2 was active\"",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.resolve(cmd, request)
		},
	}
	cmd.Flags().StringVar(&request.Keep, "keep", "", "node whose replica is kept; must be the active node")
	cmd.Flags().StringVar(&request.Discard, "discard", "", "confirm the loss of the changes that only this node has")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	_ = cmd.MarkFlagRequired("keep")

	return cmd
}

// resolve has no default timeout, because the node reads a whole replica.
func (a *app) resolve(cmd *cobra.Command, request *antlerv1.ResolveSplitBrainRequest) error {
	ctx, cancel := a.withTimeout(cmd.Context(), 0)
	defer cancel()

	conn, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer closeConn(conn)

	defer a.startWaitNotices("still reading the replica")()

	reply, err := antlerv1.NewClusterServiceClient(conn).ResolveSplitBrain(ctx, request)
	if err != nil {
		return err
	}

	return a.show(reply, func(w io.Writer) error { return showSplitBrain(w, reply) })
}

func showSplitBrain(w io.Writer, reply *antlerv1.ResolveSplitBrainResponse) error {
	keep, discard := reply.GetKeep().GetNode(), reply.GetDiscard().GetNode()

	if reply.GetRecorded() {
		_, err := fmt.Fprintf(w, "%s is resyncing from %s; its own metadata is saved as %s. `antlerctl status` shows the progress.\n", discard, keep, reply.GetSaved())

		return err
	}

	for _, side := range []*antlerv1.SplitBrainSide{reply.GetKeep(), reply.GetDiscard()} {
		fmt.Fprintf(w, "%s:\n  - %s\n\n", side.GetNode(), strings.Join(side.GetStory(), "\n  - "))
	}

	fmt.Fprintf(w, "Permanently lost, except for the metadata, which is saved as %s:\n  - %s\n", reply.GetSaved(), strings.Join(reply.GetGivenUp(), "\n  - "))

	if at := reply.GetDiscard().GetTime(); at != nil {
		fmt.Fprintf(w, "\nThe last change on %s was at %s, by its clock.\n", discard, at.AsTime().UTC().Format(time.RFC3339))
	}

	_, err := fmt.Fprintf(w, "\nNo replica was changed. To proceed:\n  antlerctl replication resolve --keep %s --discard %s --reason \"...\"\n", keep, discard)

	return err
}
