// Command antlerd supervises one node of an Antler cluster. `antlerd run` is the daemon; the other subcommands are
// called by the appliance's systemd units and by the Talos extension.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/siderolabs/go-procfs/procfs"
	"github.com/spf13/cobra"

	"antler/api/config"
	"antler/api/constants"
)

// exitConfig is EX_CONFIG of sysexits.h.
const exitConfig = 78

// loader reads and validates the node's configuration.
type loader = func() (*config.Config, error)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()

	err := command().ExecuteContext(ctx)
	if err != nil {
		fmt.Fprintln(os.Stderr, "antlerd:", err)
		os.Exit(exitCode(err))
	}
}

func exitCode(err error) int {
	var problems config.Problems
	if errors.As(err, &problems) {
		return exitConfig
	}

	return 1
}

func command() *cobra.Command {
	var configPath string

	root := &cobra.Command{
		Use:           "antlerd",
		Short:         "Supervise this node's MooseFS master, chunkserver and mounts",
		Version:       constants.Version,
		SilenceUsage:  true,
		SilenceErrors: true,
	}
	root.PersistentFlags().StringVar(&configPath, "config", "",
		"configuration file (default "+config.DefaultPath+"; overridden by the kernel parameter "+config.KernelParameter+"=)")

	path := func() string { return config.Path(configPath, procfs.ProcCmdline()) }
	load := func() (*config.Config, error) { return config.LoadFile(path(), time.Now()) }

	root.AddCommand(
		runCommand(path, load), validateCommand(load), talosCommand(path), exportCommand(),
		prepareCommand(&configPath, load), trialCommand(load), awaitMountCommand(load), ledCommand(load), checkHardwareCommand(load),
		joinK3sCommand(load),
	)

	return root
}
