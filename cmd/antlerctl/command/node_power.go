package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	antlerv1 "antler/api/antler/v1"
	"antler/api/client"
)

const spareHelp = `A node refuses to stop if the others would lack a quorum or an up-to-date replica, if
another node is stopping, or while a chunk has only one of several copies. Volumes that
keep one copy do not count: their readers wait until the node is back. Pods are not
drained. On Talos, check with --dry-run, and then use talosctl.`

const rebootHelp = `Reboot a node, and wait until it is healthy again. An active node hands over first.
Several nodes reboot one at a time, the active node last, each as soon as the cluster
can spare it. --timeout applies to each node (default 15m). After Ctrl-C, a reboot that
has begun continues, and no further node reboots.

` + spareHelp

const shutdownHelp = `Power off a node, or the whole cluster. Antler cannot power a node on again.

The command first shows the effects. On a terminal it then asks. Elsewhere, and with
-o json or yaml, it is a dry run unless you pass --yes. A shutdown that has begun
continues after Ctrl-C.

` + spareHelp + `

With --all, the master stops without a failover, and then all nodes power off. That is
refused if a node is unreachable, a replica is not up to date, or pods have volumes
mounted. To start the cluster, power the nodes on in any order.`

// powerFlags are the flags of the reboot and shutdown commands.
type powerFlags struct {
	all, force, wait, dryRun, yes bool
}

func (f *powerFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.all, "all", false, "select all nodes")
	cmd.Flags().BoolVar(&f.force, "force", false, "override a refusal; clients may have to wait until the node is back")
	cmd.Flags().BoolVar(&f.wait, "wait", false, "wait until the cluster can spare the node, instead of failing")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only check, and show the effects")
}

// selectNodes returns the nodes that the arguments or --node name. It returns none with --all.
func (f *powerFlags) selectNodes(argv []string, flagged string) ([]string, error) {
	if len(argv) == 0 && flagged != "" {
		argv = []string{flagged}
	}

	switch {
	case f.force && f.wait:
		return nil, usageError{errors.New("--force does not wait: use either --force or --wait")}
	case f.all == (len(argv) > 0), slices.Contains(argv, ""):
		return nil, usageError{errors.New("either name a node or use --all; `antlerctl node list` shows the nodes")}
	case flagged != "" && !slices.Equal(argv, []string{flagged}):
		return nil, usageError{errors.New("--node and the arguments name different nodes: use only the arguments")}
	}

	return argv, nil
}

func (a *app) powerOptions(flags powerFlags) client.PowerOptions {
	options := client.PowerOptions{DryRun: flags.dryRun, Force: flags.force, Wait: flags.wait}
	options.Timeout = a.timeout
	options.OnProgress = func(p client.Progress) {
		switch p.Stage {
		case client.StageWaiting:
			a.note("%s: waiting: %s", p.Node, p.Detail)
		case client.StageRebooting:
			a.note("%s: %s", p.Node, strings.TrimSuffix("rebooting; "+p.Detail, "; "))
		case client.StageRejoining:
			a.note("%s: booted, not healthy yet: %s", p.Node, p.Detail)
		case client.StageShuttingDown:
			a.note("%s: shutting down", p.Node)
		}
	}

	return options
}

func (a *app) nodeReboot() *cobra.Command {
	var flags powerFlags

	cmd := &cobra.Command{
		Use:               "reboot NODE... | --all",
		Short:             "Reboot nodes, one at a time",
		Long:              rebootHelp,
		Example:           "  antlerctl node reboot n2\n  antlerctl node reboot --all\n  antlerctl node reboot n2 --dry-run --wait     # returns when n2 can be spared",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: a.completeNodes,
		RunE: func(cmd *cobra.Command, argv []string) error {
			nodes, err := flags.selectNodes(argv, a.node)
			if err != nil {
				return err
			}

			return a.rebootNodes(cmd.Context(), nodes, flags)
		},
	}
	flags.register(cmd)

	return cmd
}

func (a *app) rebootNodes(ctx context.Context, nodes []string, flags powerFlags) error {
	c, err := a.newClient()
	if err != nil {
		return err
	}

	options := a.powerOptions(flags)

	options.Status, err = a.clusterStatus(ctx)
	if err != nil {
		return err
	}

	if flags.all {
		for _, node := range options.Status.GetNodes() {
			nodes = append(nodes, node.GetName())
		}
	}

	options.Wait = flags.wait || len(nodes) > 1 && !flags.dryRun
	options.OnResult = func(reply *antlerv1.PowerResponse) error {
		if flags.dryRun {
			return a.showPower(reply, withEffects(reply.GetNode()+" can reboot", reply.GetEffects()))
		}

		return a.showPower(reply, reply.GetNode()+": rebooted")
	}

	return c.Reboot(ctx, nodes, options)
}

func (a *app) nodeShutdown() *cobra.Command {
	var flags powerFlags

	cmd := &cobra.Command{
		Use:               "shutdown NODE | --all",
		Short:             "Power off a node, or the whole cluster",
		Long:              shutdownHelp,
		Example:           "  antlerctl node shutdown n2     # shows the effects, and asks\n  antlerctl node shutdown --all --yes",
		Args:              args(cobra.MaximumNArgs(1)),
		ValidArgsFunction: a.completeNodes,
		RunE: func(cmd *cobra.Command, argv []string) error {
			nodes, err := flags.selectNodes(argv, a.node)
			if err != nil {
				return err
			}

			if flags.all && flags.wait {
				return usageError{errors.New("--wait applies to one node, not to --all")}
			}

			c, err := a.newClient()
			if err != nil {
				return err
			}

			if flags.all {
				return a.shutDownCluster(cmd.Context(), c, flags)
			}

			return a.shutDownNode(cmd.Context(), c, nodes[0], flags)
		},
	}
	flags.register(cmd)
	cmd.Flags().BoolVar(&flags.yes, "yes", false, "confirm the shutdown")

	return cmd
}

// poweringOff follows the names of the nodes that have stopped responding.
const poweringOff = ": antlerd has stopped; allow a minute for the power-off before you unplug anything"

func (a *app) shutDownNode(ctx context.Context, c *client.Client, node string, flags powerFlags) error {
	confirmed, options := false, a.powerOptions(flags)
	options.DryRun = true
	options.OnResult = func(plan *antlerv1.PowerResponse) (err error) {
		confirmed, err = a.confirmShutdown(ctx, plan, withEffects("Power off "+node, plan.GetEffects()), node, flags)

		return err
	}

	err := c.Shutdown(ctx, node, options)
	if err != nil || !confirmed {
		return err
	}

	options.DryRun = false
	options.OnResult = func(reply *antlerv1.PowerResponse) error { return a.showPower(reply, node+poweringOff) }

	return c.Shutdown(ctx, node, options)
}

func (a *app) shutDownCluster(ctx context.Context, c *client.Client, flags powerFlags) error {
	request := &antlerv1.ShutdownClusterRequest{Force: flags.force}

	plan, err := call(ctx, a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.ShutdownCluster, request)
	if err != nil {
		return err
	}

	request.Apply, err = a.confirmShutdown(ctx, plan, withEffects("Power off "+strings.Join(plan.GetNodes(), ", "), plan.GetEffects()), "all", flags)
	if err != nil || !request.GetApply() {
		return err
	}

	reply, err := call(ctx, a, antlerv1.NewNodeServiceClient, antlerv1.NodeServiceClient.ShutdownCluster, request)
	if err != nil {
		return err
	}

	ctx, cancel := a.withTimeout(ctx, client.PowerTimeout)
	defer cancel()

	for _, node := range reply.GetNodes() {
		a.note("%s: shutting down", node)

		if err = c.AwaitStopped(ctx, node); err != nil {
			return err
		}
	}

	return a.showPower(reply, strings.Join(reply.GetNodes(), ", ")+poweringOff)
}

// confirmShutdown shows the plan, and reports whether the user has confirmed it with --yes or by typing word.
func (a *app) confirmShutdown(ctx context.Context, plan proto.Message, text, word string, flags powerFlags) (bool, error) {
	switch {
	case flags.dryRun:
		return false, a.showPower(plan, text+"\n\nNothing was changed.")
	case flags.yes:
		a.note("%s", text)

		return true, nil
	case a.Terminal == nil || a.output != formatTable:
		return false, a.showPower(plan, text+"\n\nNothing was changed. To proceed, add --yes.")
	}

	answer, err := a.ask(ctx, fmt.Sprintf("%s\n\nType %q to proceed: ", text, word))
	if err == nil && answer != word {
		err = errors.New("the shutdown was not confirmed; nothing was changed")
	}

	return err == nil, err
}

func withEffects(heading string, effects []string) string {
	return strings.Join(append([]string{heading}, effects...), "\n  - ")
}

func (a *app) showPower(reply proto.Message, text string) error {
	return a.show(reply, func(w io.Writer) error {
		_, err := fmt.Fprintln(w, text)

		return err
	})
}
