package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"antler/api/config"
	"antler/services/daemon"
	"antler/services/host/wait"
	"antler/services/platform/talos"
)

func runCommand(path func() string, load loader) *cobra.Command {
	var name string

	cmd := &cobra.Command{
		Use:   "run",
		Short: "Run the daemon until SIGTERM",
		Long:  "Run the daemon until SIGTERM. Supervised processes keep running and are adopted at the next start.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			platform, err := daemon.NewPlatform(name, path())
			if err == nil {
				err = platform.PrepareClock()
			}

			if err != nil {
				return err
			}

			cfg, err := load()
			if err != nil {
				fmt.Fprintln(cmd.ErrOrStderr(), "antlerd: cannot start until the configuration is corrected:", err)
				_ = wait.Sleep(cmd.Context(), config.ErrorExitDelay)

				return err
			}

			return daemon.Run(cmd.Context(), cfg, platform)
		},
	}
	cmd.Flags().StringVar(&name, "platform", daemon.Appliance, "host platform: "+daemon.Appliance+" or "+daemon.Talos)

	return cmd
}

func validateCommand(load loader) *cobra.Command {
	var here bool

	cmd := &cobra.Command{
		Use:   "validate",
		Short: "Validate the configuration file",
		Long: `Validate the syntax, values and certificates of the configuration file. With --here,
also check that this host has the configured devices, that they are large enough, and
that the floating addresses are in one of its networks. Nothing is changed.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := load()
			if err == nil && here {
				err = config.ValidateLocal(cfg, config.LocalHost{})
			}

			if err != nil {
				return err
			}

			fmt.Fprintf(cmd.OutOrStdout(), "%s of cluster %s: the configuration is valid\n", cfg.Node.Name, cfg.Cluster.Name)

			return nil
		},
	}
	cmd.Flags().BoolVar(&here, "here", false, "also check this host's devices and networks")

	return cmd
}

func talosCommand(path func() string) *cobra.Command {
	// An unset clock is no reason to reject the configuration: the daemon steps it before it starts.
	load := func() (*config.Config, error) { return config.LoadFile(path(), config.PlausibleTime(time.Now())) }

	return &cobra.Command{
		Use:   "talos",
		Short: "Run the Talos extension service, which starts the daemon in its own container",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			logger, err := daemon.NewLogger()
			if err != nil {
				return err
			}

			return talos.RunService(cmd.Context(), load, logger)
		},
	}
}

func exportCommand() *cobra.Command {
	var keep int

	cmd := &cobra.Command{
		Use:    daemon.ExportCommand + " --keep N BACKUP <DIRECTORY",
		Short:  "Copy a metadata backup into the directory that is open as standard input",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(_ *cobra.Command, args []string) error { return daemon.ExportBackup(args[0], keep) },
	}
	cmd.Flags().IntVar(&keep, "keep", 0, "number of backups to keep in the directory")
	_ = cmd.MarkFlagRequired("keep")

	return cmd
}
