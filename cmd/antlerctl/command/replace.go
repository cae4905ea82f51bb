package command

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) nodeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node",
		Short:   "List, reboot, shut down, configure, upgrade or replace nodes",
		Example: "  antlerctl node list\n  antlerctl node reboot n2\n  antlerctl node configure home/n3.yaml\n  antlerctl node upgrade antler-v2-arm64.img.xz -n n3\n  antlerctl node replace n3                  # dry run: show what would be lost",
	}
	cmd.AddCommand(a.nodeList(), a.nodeReboot(), a.nodeShutdown(), a.nodeConfigure(), a.nodeReplace(), a.nodeUpgrade())

	return cmd
}

const replaceHelp = `Readmit a voter whose Raft store is damaged or lost: a new machine that replaces a failed one,
or the old machine with a new disk. A damaged store is moved aside on the node, which needs no
shell. With raft replication, the store is part of the replica, and the node receives the
metadata from the others.

Install a new machine first, with the configuration file of the node that it replaces
(same name, same address) and a blank disk for its replica. Working chunk disks can be
reused as they are. The node starts, finds that the other voters know it by another store,
and waits. Its replica and its chunks are rebuilt automatically; this command only
restores its vote.

Without --forget (or its alias, --discard-store) this is a dry run: it shows what would be
lost, and the command that performs the replacement. All other voters must be reachable,
because each must record that the old store is invalid. Service is not interrupted, but a
failover in the meantime would need all of them. If the command is interrupted, run it again.

The cluster records your name (from your certificate) and the reason.`

func (a *app) nodeReplace() *cobra.Command {
	request := &antlerv1.ReplaceNodeRequest{}

	cmd := &cobra.Command{
		Use:     "replace NODE [--forget STORE --reason WHY]",
		Short:   "Readmit a voter whose Raft store is damaged or lost",
		Long:    replaceHelp,
		Example: "  antlerctl node replace n3                  # dry run: show what would be lost\n  antlerctl node replace n3 --forget STORE --reason \"SD card died\"",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Node = argv[0]

			reply, err := call(cmd.Context(), a, antlerv1.NewClusterServiceClient, antlerv1.ClusterServiceClient.ReplaceNode, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showReplacement(w, reply) })
		},
	}
	cmd.Flags().StringVar(&request.Forget, "forget", "", "confirm that the old Raft store with the ID `STORE`, as shown by the dry run, is never used again")
	addFlagAlias(cmd, "forget", "discard-store", "same as --forget `STORE`")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the cluster records")

	return cmd
}

func showReplacement(w io.Writer, reply *antlerv1.ReplaceNodeResponse) error {
	node := reply.GetNode()

	outcome := fmt.Sprintf("%s votes with store %s", node, reply.GetNewStore())
	plan := fmt.Sprintf("%s has lost its Raft store %s, and runs with the new, empty store %s.", node, reply.GetOldStore(), reply.GetNewStore())

	if reply.GetNewStore() == "" {
		outcome = node + " votes with a new store"
		plan = fmt.Sprintf("%s cannot use its Raft store %s, and would get a new, empty one.", node, reply.GetOldStore())
	}

	if reply.GetDone() {
		_, err := fmt.Fprintln(w, outcome)

		return err
	}

	fmt.Fprintf(w, "%s\n\nPermanently lost:\n", plan)

	for _, line := range reply.GetGivenUp() {
		fmt.Fprintf(w, "  - %s\n", line)
	}

	if r := reply.GetReplica(); r != nil {
		fmt.Fprintf(w, "\nIts replica is %s\n", strings.TrimSpace(strings.Join([]string{r.GetPhase(), r.GetDisk(), r.GetError()}, " ")))
	}

	_, err := fmt.Fprintf(w, "\nNothing was changed. To proceed:\n  antlerctl node replace %s --forget %s --reason \"...\"\n", node, reply.GetOldStore())

	return err
}
