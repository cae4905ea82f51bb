// Package command implements antlerctl. It parses the command line, calls the API through antler/api/client, and
// prints the response as text, JSON or YAML. antlerd makes all decisions about the cluster.
package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
)

// Environment holds a command's output streams, environment variables and clock.
type Environment struct {
	Out, Err io.Writer
	Getenv   func(string) string
	Now      func() time.Time
	// Terminal is the standard input if a user can answer questions there, and nil otherwise.
	Terminal io.Reader
}

// Exit codes.
const (
	exitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitInterrupted = 130
)

// app is the state of one antlerctl invocation: the environment and the global flags.
type app struct {
	Environment
	config  string
	node    string
	output  string
	timeout time.Duration
}

// Execute runs the command line, prints the error if there is one, and returns the exit code.
func Execute(ctx context.Context, env Environment, args []string) int {
	root := New(env)
	root.SetArgs(args)

	cmd, err := root.ExecuteContextC(ctx)

	switch {
	case err == nil:
		return exitOK
	case ctx.Err() != nil:
		// Interrupted by Ctrl-C, which needs no message.
		return exitInterrupted
	}

	failed := newFailure(cmd, err)
	if wantsJSON(cmd, err, args) {
		_, _ = fmt.Fprintln(env.Err, failed.json())
	} else {
		_, _ = fmt.Fprintln(env.Err, failed.text())
	}

	return failed.ExitCode
}

// wantsJSON reports whether to print an error as JSON. It uses the parsed flags, and scans the raw arguments only if
// parsing failed.
func wantsJSON(cmd *cobra.Command, err error, args []string) bool {
	if cmd.Root().PersistentFlags().Lookup("output").Value.String() == formatJSON {
		return true
	}

	var bad parseError

	return errors.As(err, &bad) && usesOutputFormat(cmd) && argsRequestJSON(args)
}

// usesOutputFormat reports whether cmd's -o is the global output format. In the gen commands it is a path.
func usesOutputFormat(cmd *cobra.Command) bool {
	own := cmd.Flags().Lookup("output")

	return own == nil || own == cmd.Root().PersistentFlags().Lookup("output")
}

func argsRequestJSON(args []string) bool {
	for i, arg := range args {
		switch arg {
		case "-ojson", "-o=json", "--output=json":
			return true
		case "-o", "--output":
			return i+1 < len(args) && args[i+1] == formatJSON
		case "--":
			return false
		}
	}

	return false
}

const rootHelp = `antlerctl inspects and manages an Antler cluster.

It connects with a client configuration from "antlerctl gen config" (admin.yaml or
reader.yaml), and tries its endpoints in order. Any node accepts any request, and
forwards it if another node must handle it. On a node, root needs no configuration.
A node in a virtual machine on this host is also reachable without its network, at
the address vsock:CID.

antlerctl uses the first of: --config, $ANTLERCONFIG, ~/.antler/config.yaml, and the
unix socket of the local node.

The exit code is 0 on success, 1 on failure, 2 for an invalid command line (nothing
was changed), and 130 after Ctrl-C. With -o json, an error is one line on stderr and
always has this form:

  {"error": {"code": "FailedPrecondition", "reason": "TARGET_NOT_UP_TO_DATE",
   "message": "what failed", "hints": ["next step"],
   "fields": [{"field": "--size", "description": "why it is invalid"}],
   "exit_code": 1}}

code is a gRPC status code, and reason refines it. hints and fields may be empty.`

const rootExample = `  antlerctl gen config cluster.yaml -o home     # generate a CA and all configuration files
  antlerctl flash antler.img.xz /dev/sdX --node-config home/n1.yaml
  export ANTLERCONFIG=$PWD/home/admin.yaml
  antlerctl status                              # show the active node and any problems
  antlerctl events -f                           # follow events
  antlerctl switchover                          # move the master to a standby node
  antlerctl volume create photos --size 200GiB`

// New returns the root command with all its subcommands. It does no I/O, so a tool that only inspects the command
// tree, such as the reference generator, can pass a zero Environment.
func New(env Environment) *cobra.Command {
	a := &app{Environment: env}

	root := &cobra.Command{
		Use:           "antlerctl",
		Short:         "Inspect and manage an Antler cluster",
		Long:          rootHelp,
		Example:       rootExample,
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error {
			err := checkRequired(cmd)

			if err == nil && usesOutputFormat(cmd) {
				err = a.checkOutput()
			}

			return err
		},
	}
	root.SetOut(env.Out)
	root.SetErr(env.Err)
	root.SetFlagErrorFunc(flagError)
	root.SetHelpCommand(helpCommand())

	flags := root.PersistentFlags()
	flags.StringVarP(&a.config, "config", "c", "", "client configuration file (default $ANTLERCONFIG, then ~/.antler/config.yaml)")
	flags.StringVarP(&a.node, "node", "n", "", "send requests to this node only")
	flags.StringVarP(&a.output, "output", "o", formatTable, "output format: table, json or yaml")
	flags.DurationVar(&a.timeout, "timeout", 0, "time limit (default 30s; longer for long operations, none with --follow)")

	// Completion is best effort: without a configuration it offers no nodes.
	_ = root.RegisterFlagCompletionFunc("node", a.completeNodes)
	_ = root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats(), cobra.ShellCompDirectiveNoFileComp))

	addVersionFlag(root)
	a.addCommands(root)
	root.InitDefaultCompletionCmd()
	configureParents(root)
	normalizeFlags(root)

	return root
}

// addCommands adds the subcommands, grouped by task.
func (a *app) addCommands(root *cobra.Command) {
	for _, group := range []struct {
		title    string
		commands []*cobra.Command
	}{
		{"Inspect:", []*cobra.Command{a.statusCommand(), a.eventsCommand(), a.servicesCommand(), a.logsCommand(), a.getCommand()}},
		{"Storage:", []*cobra.Command{a.volumeCommand(), a.exportCommand()}},
		{"Operate:", []*cobra.Command{a.switchoverCommand(), a.upgradeCommand(), a.nodeCommand(), a.diskCommand(), a.votersCommand(), a.timingCommand()}},
		{"Set up:", []*cobra.Command{a.genCommand(), a.flashCommand(), a.kubeconfigCommand()}},
		{"Recover:", []*cobra.Command{a.failoverCommand(), a.metadataCommand(), a.replicationCommand()}},
	} {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})

		for _, cmd := range group.commands {
			cmd.GroupID = group.title
			root.AddCommand(cmd)
		}
	}

	root.AddCommand(a.versionCommand())
}
