package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

const votersHelp = `Show the Raft voters, or change them to the voters in the nodes' configuration. A
configuration change alone never adds or removes a voter. With raft replication, the voters
are the metadata nodes, so this command also adds and removes replicas.

To add voters, for example from 1 to 3 or from 3 to 5:
  1. Add the new nodes to the cluster file, and run "antlerctl gen config".
  2. Configure the existing nodes with "antlerctl node configure".
  3. Start the new nodes. They report that they are not voters yet.
  4. Run this command to list them, and again with --apply to add them.

To remove voters, configure the remaining voters first, run this command with --apply, and
then configure the other nodes. The active node cannot be removed: switch over first.

Service is not interrupted. If the command is interrupted, run it again. The cluster
records your name (from your certificate) and the reason.`

func (a *app) votersCommand() *cobra.Command {
	request := &antlerv1.ChangeVotersRequest{}

	cmd := &cobra.Command{
		Use:     "voters [--apply --reason WHY]",
		Short:   "Show or change the Raft voters",
		Long:    votersHelp,
		Example: "  antlerctl voters                               # dry run: show the voters and pending changes\n  antlerctl voters --apply --reason \"two more voters\"",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.ChangeVoters, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showVoters(w, reply) })
		},
	}
	cmd.Flags().BoolVar(&request.Apply, "apply", false, "change the voters to match the configuration")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

func showVoters(w io.Writer, reply *antlerv1.ChangeVotersResponse) error {
	joins, leaves := "would join", "would leave"
	end := "\nNothing was changed. To proceed:\n  antlerctl voters --apply --reason \"...\"\n"

	switch {
	case reply.GetDone():
		joins, leaves, end = "joined", "left", "\nThis matches the configuration.\n"
	case reply.GetRefused() != "":
		end = "\nThis is not possible now: " + reply.GetRefused() + "\n"
	}

	for _, line := range []struct {
		names []string
		label string
	}{
		{reply.GetVoters(), "voters"}, {reply.GetJoin(), joins}, {reply.GetLeave(), leaves},
	} {
		if len(line.names) > 0 {
			fmt.Fprintf(w, "%-12s %s\n", line.label, strings.Join(line.names, ", "))
		}
	}

	_, err := fmt.Fprint(w, end)

	return err
}
