package main

import (
	"github.com/spf13/cobra"

	"antler/api/constants"
	"antler/services/daemon"
	"antler/services/platform/appliance"
	"antler/services/platform/appliance/bootconfig"
)

func prepareCommand(configPath *string, load loader) *cobra.Command {
	var bootPartition string

	cmd := &cobra.Command{
		Use:   "prepare",
		Short: "Configure the host name, network and console (run by the appliance at boot)",
		Long: `Configure the host name, network and console. The appliance runs this at boot.
With --boot-partition, a valid ` + bootconfig.File + ` on that partition is imported first, and
the result is written to ` + bootconfig.StatusFile + ` next to it.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return appliance.Boot(cmd.ErrOrStderr(), bootPartition, *configPath, load)
		},
	}
	cmd.Flags().StringVar(&bootPartition, "boot-partition", "", "block device of the FAT file system that holds "+bootconfig.File)

	return cmd
}

func trialCommand(load loader) *cobra.Command {
	return &cobra.Command{
		Use:   "trial",
		Short: "Commit or roll back a trial boot (run by the appliance at boot)",
		Long: `Commit a trial boot once the cluster reports this node as healthy, or reboot into
the previous image if that takes too long. This is a separate process, so that it
checks the daemon through its API.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return appliance.RunTrial(cmd.Context(), cmd.ErrOrStderr(), load)
		},
	}
}

func awaitMountCommand(load loader) *cobra.Command {
	return &cobra.Command{
		Use:   "await-mount",
		Short: "Wait until MooseFS is mounted and responds (run by the appliance before k3s)",
		Long: `Wait, without a timeout, until MooseFS is mounted at ` + constants.MountPath + ` and
responds. On a node without the client role, exit immediately.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := load()
			if err != nil {
				return err
			}

			return daemon.AwaitMount(cmd.Context(), cfg, cmd.ErrOrStderr())
		},
	}
}

func joinK3sCommand(load loader) *cobra.Command {
	return &cobra.Command{
		Use:   "join-k3s",
		Short: "Decide which k3s server this node joins (run by the appliance before k3s)",
		Long: `In a cluster with several k3s servers, wait, without a timeout, until this node can
join one of them or may create the Kubernetes cluster, and write the decision to k3s's
configuration. In other clusters, exit immediately.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := load()
			if err != nil {
				return err
			}

			return appliance.JoinK3s(cmd.Context(), cfg, cmd.ErrOrStderr())
		},
	}
}

func ledCommand(load loader) *cobra.Command {
	return &cobra.Command{
		Use:   "led",
		Short: "Signal problems on a Raspberry Pi's activity LED (run by the appliance)",
		Long: `Signal problems on a Raspberry Pi's activity LED: two short flashes every two seconds
if antler.yaml was rejected; one second on, one second off while the node is not
healthy. On a healthy node the LED keeps its default trigger. On a board without the
LED, exit immediately.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return appliance.ShowLED(cmd.Context(), load) },
	}
}

func checkHardwareCommand(load loader) *cobra.Command {
	return &cobra.Command{
		Use:   "check-hardware",
		Short: "Report missing disks and network interfaces (run by the appliance after boot)",
		Long: `Write the configured disks, interfaces and addresses that this machine lacks to
` + bootconfig.StatusFile + `, with those that it has. Exit once nothing is missing.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := load()
			if err != nil {
				return err
			}

			return appliance.CheckHardware(cmd.Context(), cmd.ErrOrStderr(), cfg)
		},
	}
}
