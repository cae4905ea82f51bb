package command

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

func (a *app) nodeList() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the nodes, and whether each can be stopped",
		Long: `List all nodes with their state, version and roles. CAN STOP shows whether the cluster can
spare the node now, and otherwise why not. It holds for one node at a time.`,
		Example: "  antlerctl node list\n  antlerctl node list -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			reply, err := call(cmd.Context(), a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.ListNodes, &antlerv1.ListNodesRequest{})
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showNodes(w, reply.GetNodes()) })
		},
	}
}

func showNodes(w io.Writer, nodes []*antlerv1.ListedNode) error {
	rows := [][]string{{"NODE", "ADDRESS", "STATE", "VERSION", "SERVICES", "ROLES", "CAN STOP"}}

	for _, listed := range nodes {
		node, canStop := listed.GetStatus(), "yes"
		if !listed.GetCanStop() {
			canStop = "no: " + listed.GetBlocker()
		}

		rows = append(rows, []string{
			node.GetName(), node.GetAddress(), nodeState(node), node.GetVersion(), servicesState(node), strings.Join(node.GetRoles(), ","), canStop,
		})
	}

	return table(w, rows)
}
