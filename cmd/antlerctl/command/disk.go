package command

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
)

const diskHelp = `List, drain or wipe disks.

The cluster file decides which disks store chunks. To add one, append it to the node's
chunks there, and run "antlerctl gen config" and "antlerctl node configure". To remove
one, drain it first, and then take it out in the same way. The cluster keeps serving.`

func (a *app) diskCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "disk",
		Short:   "List, drain or wipe disks",
		Long:    diskHelp,
		Example: "  antlerctl disk list\n  antlerctl disk drain -n n1 /dev/sdb\n  antlerctl disk wipe -n n1 /dev/sdb     # shows what would be destroyed, and asks",
	}
	cmd.AddCommand(a.diskList(), a.diskDrain(), a.diskWipe())

	return cmd
}

const diskWipeHelp = `Make a disk or partition blank, so that Antler accepts it as a replica or a chunk store.
The command erases all signatures and the first and last MiB. It is not a secure erase.
If the node's configuration names the device, the node starts to use it within seconds.

The command first shows what would be destroyed. On a terminal it then asks. Elsewhere,
and with -o json or yaml, it is a dry run that shows the ID of the device's content; pass
that ID to --destroy. The ID is valid only for that content on that device and node.

The node always refuses a device that is mounted, attached to DRBD or otherwise in use,
the system disk (except for Talos raw volumes), and Talos's own volumes. It refuses a
metadata replica unless a node is active with an UpToDate replica, because it may be the
last copy. To start over, add --allow-last-replica: without another replica or a backup,
all files of the cluster that the replica belongs to are then lost.

The node records your name (from your certificate) and the reason as an event.`

func (a *app) diskWipe() *cobra.Command {
	request := &antlerv1.WipeDiskRequest{}

	cmd := &cobra.Command{
		Use:     "wipe DEVICE -n NODE [--destroy ID --reason WHY]",
		Short:   "Destroy the content of an unused disk or partition",
		Long:    diskWipeHelp,
		Example: "  antlerctl disk wipe -n n1 /dev/sdb     # shows what would be destroyed, and asks\n  antlerctl disk wipe -n n1 /dev/sdb --destroy ID --reason \"second-hand disk\"",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			// Any node would answer otherwise, and most have a device of the same name.
			if a.node == "" {
				return usageError{errors.New("--node is required: name the node that has the device")}
			}

			request.Device = argv[0]

			return a.wipeDisk(cmd.Context(), request)
		},
	}
	cmd.Flags().StringVar(&request.Destroy, "destroy", "", "confirm the loss of the content with this `ID`, as shown by the dry run")
	cmd.Flags().BoolVar(&request.AllowLastReplica, "allow-last-replica", false, "accept a device that may hold the last copy of a cluster's metadata; all its files can be lost")
	cmd.Flags().StringVar(&request.Reason, "reason", "", "reason for the decision, which the node records")

	return cmd
}

func (a *app) wipeDisk(ctx context.Context, request *antlerv1.WipeDiskRequest) error {
	reply, err := call(ctx, a, antlerv1.NewDiskServiceClient, antlerv1.DiskServiceClient.WipeDisk, request)
	if err != nil {
		return err
	}

	if reply.GetDone() || reply.GetDisk().GetBlank() || a.Terminal == nil || a.output != formatTable {
		return a.show(reply, func(w io.Writer) error { return showWipe(w, reply) })
	}

	confirmation := reply.GetDisk().GetDevice()
	if reply.GetLastReplica() {
		confirmation = "lose all files"
	}

	answer, err := a.ask(ctx, fmt.Sprintf("%s\nType %q to wipe it: ", describeWipe(reply), confirmation))
	if err != nil {
		return err
	}

	if answer != confirmation {
		return errors.New("the wipe was not confirmed; nothing was changed")
	}

	request.Destroy, request.Reason = reply.GetContentId(), cmp.Or(request.GetReason(), "confirmed at the prompt")

	return a.wipeDisk(ctx, request)
}

// ask prints a question and returns the line that the user types. It returns early on Ctrl-C.
func (a *app) ask(ctx context.Context, question string) (string, error) {
	_, err := fmt.Fprint(a.Err, question)
	if err != nil {
		return "", err
	}

	answer := make(chan string, 1)

	go func() {
		lines := bufio.NewScanner(a.Terminal)
		lines.Scan()
		answer <- strings.Trim(strings.TrimSpace(lines.Text()), `"`)
	}()

	select {
	case <-ctx.Done():
		_, _ = fmt.Fprintln(a.Err)

		return "", ctx.Err()
	case line := <-answer:
		return line, nil
	}
}

// describeWipe returns the device and what a wipe would destroy.
func describeWipe(plan *antlerv1.WipeDiskResponse) string {
	disk := plan.GetDisk()
	facts := append([]string{formatSize(disk.GetSizeBytes())}, disk.GetLinks()...)

	if disk.GetConfiguredAs() != "" {
		facts = append(facts, "configured as "+disk.GetConfiguredAs())
	}

	return fmt.Sprintf("%s on %s: %s\n\nThis permanently destroys:\n  - %s\n",
		disk.GetDevice(), plan.GetNode(), strings.Join(facts, ", "), strings.Join(plan.GetDestroyed(), "\n  - "))
}

func showWipe(w io.Writer, reply *antlerv1.WipeDiskResponse) error {
	device, node := reply.GetDisk().GetDevice(), reply.GetNode()

	allow := ""
	if reply.GetLastReplica() {
		allow = " --allow-last-replica"
	}

	var err error

	switch {
	case reply.GetDone():
		_, err = fmt.Fprintf(w, "%s on %s is now blank\n", device, node)
	case reply.GetDisk().GetBlank():
		_, err = fmt.Fprintf(w, "%s on %s is already blank\n", device, node)
	default:
		_, err = fmt.Fprintf(w, "%s\nNothing was changed. To proceed:\n  antlerctl disk wipe -n %s %s%s --destroy %s --reason \"...\"\n",
			describeWipe(reply), node, device, allow, reply.GetContentId())
	}

	return err
}
