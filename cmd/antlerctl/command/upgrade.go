package command

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
	"antler/image/flash"
)

const upgradeNodeHelp = `Write the system from an image (.img or .img.xz) to the inactive slot of the node's
card, verify it, and reboot the node into it on trial. The node commits the new system
once the cluster finds the node healthy (quorum, replica, chunkservers, k3s). If it
does not become healthy, or does not boot, it rolls back to the current system automatically.

The upgrade is refused unless the cluster is healthy and can tolerate the node's
absence: every chunk that should have several copies must have at least two.
On the active node it is also refused until an online verify of the replicas
has completed since they last connected ("antlerctl upgrade" waits for that). These
conditions are checked before writing and again before the reboot. If the second check
fails, the new system is not booted; run the command again to rewrite it.

If the command is interrupted after the reboot has been requested, the node continues
on its own. Run the command again to see the result or to retry.`

const upgradeHelp = `Perform a rolling upgrade: run "antlerctl node upgrade" on one node at a time, the
active node last. k3s servers go before all other nodes, even if one of them is active.

A node is upgraded only when the previous one has committed its new system and the
cluster is healthy again, so two replicas are never down together. Chunks that were
written during that reboot get their second copy first. The upgrade stops
at the first node that rolls back. Nodes that already run the image's system are
skipped, so the command is safe to repeat. --timeout applies to each node (default 45m).`

func (a *app) nodeUpgrade() *cobra.Command {
	return &cobra.Command{
		Use:     "upgrade IMAGE -n NODE",
		Short:   "Upgrade one node, with automatic rollback",
		Long:    upgradeNodeHelp,
		Example: "  antlerctl node upgrade antler-v2-arm64.img.xz -n n3",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if a.node == "" {
				return usageError{errors.New("select a node with -n NODE, or upgrade all nodes with `antlerctl upgrade IMAGE`")}
			}

			open := imageOpener(argv[0])

			err := checkImage(open)
			if err != nil {
				return err
			}

			c, err := a.newClient()
			if err != nil {
				return err
			}

			return c.UpgradeNode(cmd.Context(), a.node, open, a.upgradeOptions())
		},
	}
}

func (a *app) upgradeCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "upgrade IMAGE",
		Short:   "Upgrade all nodes, one at a time",
		Long:    upgradeHelp,
		Example: "  antlerctl upgrade antler-v2-arm64.img.xz",
		Args:    args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			if a.node != "" {
				return usageError{errors.New("this command upgrades all nodes: to upgrade one, use `antlerctl node upgrade IMAGE -n NODE`")}
			}

			open := imageOpener(argv[0])

			err := checkImage(open)
			if err != nil {
				return err
			}

			c, err := a.newClient()
			if err != nil {
				return err
			}

			options := a.upgradeOptions()

			options.Status, err = a.clusterStatus(cmd.Context())
			if err != nil {
				return err
			}

			return c.Upgrade(cmd.Context(), open, options)
		},
	}
}

// checkImage validates the image before any node is contacted.
func checkImage(open client.OpenImage) error {
	image, err := open()
	if err != nil {
		return fmt.Errorf("%w; nothing was changed", err)
	}

	return image.Data.Close()
}

func imageOpener(path string) client.OpenImage {
	return func() (*client.Image, error) {
		system, err := flash.OpenSystem(path)
		if err != nil {
			return nil, fmt.Errorf("%w: specify an Antler image, antler-VERSION-arm64.img or .img.xz", err)
		}

		return &client.Image{
			Root: system.Root,
			Header: &antlerv1.UpgradeRequest_Begin{
				Arguments: system.Arguments,
				RootSize:  uint64(system.RootSize), KernelSize: uint64(len(system.Kernel)), InitrdSize: uint64(len(system.Initrd)),
				KernelSha256: system.KernelSHA256(), InitrdSha256: system.InitrdSHA256(),
			},
			Data: struct {
				io.Reader
				io.Closer
			}{system.Data(), system},
		}, nil
	}
}

// upgradeOptions returns options that print the progress and the result of each node.
func (a *app) upgradeOptions() client.UpgradeOptions {
	transfer := a.progress()

	return client.UpgradeOptions{
		Timeout: a.timeout,
		OnProgress: func(p client.Progress) {
			switch p.Stage {
			case client.StageWaiting:
				a.note("%s: waiting: %s", p.Node, p.Detail)
			case client.StageTransferring:
				transfer(p.Detail, p.DoneBytes, p.TotalBytes)
			case client.StageRebooting:
				a.note("%s: slot %s written and verified; rebooting", p.Node, p.Slot)
			case client.StageTrial:
				a.note("%s: running slot %s on trial: %s", p.Node, p.Slot, cmp.Or(p.Detail, "healthy; commits if it stays healthy"))
			}
		},
		OnResult: func(r client.UpgradeResult) error {
			if !r.Changed {
				return a.showResult(r, fmt.Sprintf("%s: already runs this system, version %s in slot %s", r.Node, r.Version, r.Slot))
			}

			return a.showResult(r, fmt.Sprintf("%s: upgraded to version %s, in slot %s", r.Node, r.Version, r.Slot))
		},
	}
}
