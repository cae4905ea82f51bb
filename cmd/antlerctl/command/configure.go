package command

import (
	"fmt"

	"github.com/spf13/cobra"

	"antler/api/client"
	"antler/api/config"
)

const configureHelp = `Apply configuration files from "antlerctl gen config", one node at a time and the active
node last. Each file names the node that it is for.

A node validates the whole file before it changes anything. Most cluster changes (nodes
and their addresses, certificates, backups) restart only antlerd, and the node's services
keep running. Any other change reboots the machine cleanly, once the cluster can tolerate
its absence; --force reboots it regardless. Changing the floating address requires
--force and the files of all nodes, and interrupts service until all nodes have it.

Adding or removing a chunk store restarts antlerd and the chunkserver. A working store or
chunkserver must first be drained with "antlerctl disk drain". A failed one needs --force
while chunks are missing.

With --dry-run, each node lists the settings that would change, and says whether it would
restart antlerd, reboot, or refuse the file in the cluster's current state.

Nodes that already have their configuration are skipped, so the command is safe to
repeat. --timeout applies to each node (default 15m). On Talos the configuration is part
of the machine configuration: use "talosctl patch mc" instead.`

func (a *app) nodeConfigure() *cobra.Command {
	force, dryRun := false, false

	cmd := &cobra.Command{
		Use:     "configure FILE...",
		Short:   "Apply new configuration files, one node at a time",
		Long:    configureHelp,
		Example: "  antlerctl node configure --dry-run home/n1.yaml home/n2.yaml home/n3.yaml\n  antlerctl node configure home/n1.yaml home/n2.yaml home/n3.yaml",
		Args:    args(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, argv []string) error {
			// Read all files before any node is contacted.
			configs, err := readNodeConfigs(argv)
			if err != nil {
				return err
			}

			c, err := a.newClient()
			if err != nil {
				return err
			}

			if dryRun {
				return a.planConfigure(cmd.Context(), c, configs, force)
			}

			options := client.ConfigureOptions{Force: force}
			options.Timeout, options.OnProgress, options.OnResult = a.timeout, a.showConfigureProgress, a.showConfigureResult

			options.Status, err = a.clusterStatus(cmd.Context())
			if err != nil {
				return err
			}

			return c.Configure(cmd.Context(), configs, options)
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "reboot a node even if the cluster cannot tolerate its absence")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what would change and what would restart, and change nothing")

	return cmd
}

func readNodeConfigs(paths []string) ([]client.NodeConfig, error) {
	configs := make([]client.NodeConfig, 0, len(paths))

	for _, path := range paths {
		content, err := config.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%w; nothing was changed", err)
		}

		cfg, err := client.ParseNodeConfig(content)
		if err != nil {
			return nil, fmt.Errorf("%s is not a node configuration from `antlerctl gen config`: %w; nothing was changed", path, err)
		}

		configs = append(configs, cfg)
	}

	return configs, nil
}

func (a *app) showConfigureProgress(p client.Progress) {
	switch p.Stage {
	case client.StageWaiting:
		a.note("%s: waiting: %s", p.Node, p.Detail)
	case client.StageRebooting:
		a.note("%s: configuration written; rebooting", p.Node)
	case client.StageRestartingDaemon:
		a.note("%s: configuration written; restarting antlerd", p.Node)
	}
}

func (a *app) showConfigureResult(r client.ConfigureResult) error {
	if !r.Changed {
		return a.showResult(r, r.Node+": configuration unchanged")
	}

	text := r.Node + ": configuration applied"
	if r.Missing != "" {
		text += "; " + r.Missing
	}

	return a.showResult(r, text)
}
