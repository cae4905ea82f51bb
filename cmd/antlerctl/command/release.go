package command

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

const releaseHelp = `Detach a volume from a node that is permanently down, so that pods on other nodes can
use it.

An exclusive volume stays attached to its node while that node is unreachable. The node's
pods may still be writing to it, and two writers corrupt each other's files. So first make
sure that the node is powered off or has been reset: inspect it, or cut its power. The
cluster cannot check this for you.

Without --yes this is a dry run: it shows what would be released, and the command that
does it. The release is refused if the node was reachable a moment ago; --force overrides
that check. If the node does not use the volume, nothing changes. A release also frees the
file locks that the node's processes hold, in all volumes.

When the node returns, its pods request the volume again, and wait while another node has
it. Kubernetes does not delete the node's StatefulSet pods by itself. To automate all of
this, set kubernetes.deadNode in the cluster file.`

const releaseExample = `  antlerctl volume release photos --node n2           # dry run: show what would be released
  antlerctl volume release photos --node n2 --yes     # n2 is powered off
  antlerctl volume list -o json | jq -r '.volumes[] | select(any(.uses[]; .node == "n2")).name'`

func (a *app) volumeRelease() *cobra.Command {
	request := &antlerv1.VolumeServiceReleaseRequest{}

	cmd := &cobra.Command{
		Use:     "release NAME --node NODE [--yes]",
		Short:   "Detach a volume from a node that is permanently down",
		Long:    releaseHelp,
		Example: releaseExample,
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			request.Name = argv[0]

			reply, err := call(cmd.Context(), a, antlerv1.NewVolumeServiceClient, antlerv1.VolumeServiceClient.Release, request)
			if err != nil {
				return err
			}

			return a.show(reply, func(w io.Writer) error { return showRelease(w, request, reply) })
		},
	}
	// This shadows the global --node, which selects the node to contact. The node named here is unreachable.
	cmd.Flags().StringVarP(&request.Node, "node", "n", "", "node that is permanently down")
	cmd.Flags().BoolVar(&request.Confirm, "yes", false, "confirm that the node is powered off or has been reset")
	cmd.Flags().BoolVar(&request.Force, "force", false, "release even if the node was reachable a moment ago")
	_ = cmd.MarkFlagRequired("node")
	_ = cmd.RegisterFlagCompletionFunc("node", a.completeNodes)

	return cmd
}

func showRelease(w io.Writer, request *antlerv1.VolumeServiceReleaseRequest, reply *antlerv1.VolumeServiceReleaseResponse) error {
	name, node := request.GetName(), request.GetNode()

	switch {
	case reply.GetUse() == nil:
		fmt.Fprintf(w, "%s does not use %s: nothing to release\n", node, name)
	case reply.GetDone():
		fmt.Fprintf(w, "%s is released from %s\n", name, node)
	default:
		fmt.Fprintf(w, "%s is attached to %s.\n", name, formatAttachment(reply.GetUse()))

		if lastContact := reply.GetLastHeard(); lastContact != nil {
			fmt.Fprintf(w, "The last contact with %s was at %s.\n", node, lastContact.AsTime().Format(time.RFC3339))
		}
	}

	for _, other := range reply.GetOthers() {
		fmt.Fprintf(w, "It stays attached to %s.\n", formatAttachment(other))
	}

	if reply.GetDone() {
		return nil
	}

	command := fmt.Sprintf("antlerctl volume release %s --node %s --yes", name, node)
	if request.GetForce() {
		command += " --force"
	}

	_, err := fmt.Fprintf(w, `
After the release another node may write to the volume at once, and %s can keep writing for as
long as it runs. Two writers corrupt files. First make sure that %s is powered off or has been reset.

Nothing was changed. To proceed:
  %s
`, node, node, command)

	return err
}

// formatAttachment describes a node's attachment to a volume.
func formatAttachment(use *antlerv1.VolumeUse) string {
	words := []string{use.GetNode()}
	if use.GetAlone() {
		words = append(words, "(exclusive)")
	}

	if use.GetReadOnly() {
		words = append(words, "(read-only)")
	}

	return strings.Join(append(words, "since", use.GetSince().AsTime().Format(time.RFC3339)), " ")
}
