// Command demo demonstrates a failover. `demo up` boots three nodes, cuts the power of the active node while a client
// writes, and leaves the cluster running for the other commands. `demo down` stops it.
//
// The machines and their switch belong to a background process, `demo serve`, which outlives `demo up`.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"antler/qemu-tests/lab"
)

const (
	build = "build"
	dir   = build + "/demo"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	err := command().ExecuteContext(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	root := &cobra.Command{
		Use:   "demo",
		Short: "Run a cluster of three nodes on this machine, and break it",
		Long: `Run a cluster of three nodes on this machine, and break it. Run these commands in the
top directory of the source tree, after "make demo" has built and started the cluster.`,
		SilenceUsage: true, SilenceErrors: true, CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}

	start := bootCommand("up", up)
	start.Short = "Boot the cluster, and cut the power of its active node while a client writes"
	start.Long = start.Short + `.

LAB=qemu (the default) emulates arm64 nodes; LAB=native runs them in namespaces and needs root.
ENGINE=drbd (the default with QEMU) or ENGINE=raft selects the replication engine.`

	background := bootCommand("serve", serve)
	background.Hidden = true

	root.AddCommand(start, background, shellCommand(),
		&cobra.Command{Use: "down", Short: "Stop the cluster", Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error { return down() }},
		group("power", "Cut or restore a node's power",
			remote("off NODE...", "Pull the plug: what the node has not flushed is lost", opPowerOff),
			remote("on NODE...", "Boot a node that is off", opPowerOn)),
		group("link", "Cut or restore network links; antlerctl still reaches every node",
			remote("cut NODE [PEER...]", "Cut the links between the node and its peers (default: all)", opCut),
			remote("restore NODE [PEER...]", "Restore the links between the node and its peers (default: all)", opRestore)))

	return root
}

func bootCommand(name string, run func(ctx context.Context, bootOnly bool) error) *cobra.Command {
	var bootOnly bool

	cmd := &cobra.Command{Use: name, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), bootOnly) }}
	cmd.Flags().BoolVar(&bootOnly, "boot-only", false, "stop once the cluster is healthy, without a power cut")

	return cmd
}

// group returns a command that only has subcommands, and rejects any other argument.
func group(name, short string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	cmd.AddCommand(subcommands...)

	return cmd
}

// remote returns a command that the background process executes.
func remote(use, short string, op operation) *cobra.Command {
	return &cobra.Command{Use: use, Short: short, Args: needsNode, RunE: func(cmd *cobra.Command, nodes []string) error {
		return show(cmd.Context(), request{Op: op, Nodes: nodes})
	}}
}

func needsNode(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("name a node, as in \"%s n1\"", cmd.CommandPath())
	}

	return nil
}

func shellCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shell NODE [COMMAND...]",
		Short: "Open a root shell on a node, or run a command there",
		Long: `Open a root shell on a node, or run a shell command there. MooseFS is mounted at
` + lab.MountPath + `. With QEMU the shell is the node's serial console: leave it with Ctrl-].`,
		Example: "  demo shell n1\n  demo shell n2 'ls " + lab.MountPath + "/volumes'",
		Args:    needsNode,
		RunE:    func(cmd *cobra.Command, args []string) error { return shell(cmd.Context(), args[0], args[1:]) },
	}
	cmd.Flags().SetInterspersed(false)

	return cmd
}

func path(name string) string { return filepath.Join(dir, name) }
