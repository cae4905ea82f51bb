package command

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// usageError is an error in the command line.
type usageError struct{ error }

// parseError wraps a usageError from flag parsing, after which the flag values are unreliable.
type parseError struct{ error }

func (u parseError) Unwrap() error { return u.error }

// usageErrorf returns a usageError that ends with a pointer to the command's help.
func usageErrorf(cmd *cobra.Command, format string, args ...any) error {
	return usageError{fmt.Errorf("%s: see `%s --help`", fmt.Sprintf(format, args...), cmd.CommandPath())}
}

// synopsis returns the usage line of cmd, with its full command path.
func synopsis(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return cmd.Use
	}

	return cmd.Parent().CommandPath() + " " + cmd.Use
}

// args wraps an argument validator so that it returns a usageError.
func args(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, argv []string) error {
		if check(cmd, argv) == nil {
			return nil
		}

		if len(argv) == 0 {
			return usageErrorf(cmd, "missing argument: use `%s`", synopsis(cmd))
		}

		// Find the first surplus argument.
		for n := range argv {
			if check(cmd, argv[:n]) == nil {
				return usageErrorf(cmd, "unexpected argument %q: use `%s`", argv[n], synopsis(cmd))
			}
		}

		return usageErrorf(cmd, "missing argument after %q: use `%s`", argv[len(argv)-1], synopsis(cmd))
	}
}

func noArgs(cmd *cobra.Command, argv []string) error { return args(cobra.NoArgs)(cmd, argv) }

// configureParents makes every command that has subcommands reject an unknown subcommand with suggestions, and print
// its help when it is run alone, unless it has an action of its own.
func configureParents(cmd *cobra.Command) {
	for _, child := range cmd.Commands() {
		configureParents(child)
	}

	if !cmd.HasSubCommands() {
		return
	}

	cmd.SuggestionsMinimumDistance, cmd.DisableFlagsInUseLine = 2, true
	cmd.Args = func(cmd *cobra.Command, argv []string) error {
		if len(argv) == 0 {
			return nil
		}

		return unknownCommand(cmd, argv[0])
	}

	if cmd.RunE == nil {
		cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	}
}

func unknownCommand(cmd *cobra.Command, name string) error {
	similar := nestedCommands(cmd, name)
	if len(similar) == 0 {
		similar = cmd.SuggestionsFor(name)
	}

	return usageErrorf(cmd, "unknown command %q for %q%s", name, cmd.CommandPath(), didYouMean(similar))
}

// nestedCommands returns the commands of that name one level further down, such as "volume trash" for "trash".
func nestedCommands(cmd *cobra.Command, name string) (found []string) {
	for _, group := range cmd.Commands() {
		for _, child := range group.Commands() {
			if child.IsAvailableCommand() && (child.Name() == name || child.HasAlias(name)) {
				found = append(found, group.Name()+" "+child.Name())
			}
		}
	}

	return found
}

func didYouMean(names []string) string {
	if len(names) == 0 {
		return ""
	}

	return ": did you mean " + strings.Join(names, " or ") + "?"
}

// flagError converts an error from pflag. If cmd has subcommands, an argument before the unknown flag must be a
// misspelled subcommand, so flagError reports that instead.
func flagError(cmd *cobra.Command, err error) error {
	if cmd.HasSubCommands() {
		if name := cmd.Flags().Arg(0); name != "" {
			return parseError{unknownCommand(cmd, name)}
		}
	}

	var similar string

	if name, unknown := strings.CutPrefix(err.Error(), "unknown flag: --"); unknown {
		similar = didYouMean(similarFlags(cmd, name))
	}

	return parseError{usageErrorf(cmd, "%v%s", err, similar)}
}

// similarFlags returns the flags whose names resemble name, using cobra's suggestion algorithm for commands.
func similarFlags(cmd *cobra.Command, name string) []string {
	all := &cobra.Command{SuggestionsMinimumDistance: 2}

	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		all.AddCommand(&cobra.Command{Use: f.Name, Run: func(*cobra.Command, []string) {}})
	})

	var similar []string
	for _, found := range all.SuggestionsFor(name) {
		similar = append(similar, "--"+found)
	}

	return similar
}

// checkRequired reports all missing required flags in one error. It runs before cobra's own check.
func checkRequired(cmd *cobra.Command) error {
	var missing []string

	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if len(f.Annotations[cobra.BashCompOneRequiredFlag]) > 0 && !f.Changed {
			missing = append(missing, "--"+f.Name)
		}
	})

	if len(missing) == 0 {
		return nil
	}

	return usageErrorf(cmd, "missing %s: use `%s`", strings.Join(missing, " and "), synopsis(cmd))
}

// helpCommand replaces cobra's help command, so that an unknown command name is a usage error.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND]",
		Short:   "Show the help of a command",
		Example: "  antlerctl help volume create",
		RunE: func(cmd *cobra.Command, argv []string) error {
			found, rest, err := cmd.Root().Find(argv)
			if err == nil && len(rest) == 0 {
				return found.Help()
			}

			if found == nil || len(rest) == 0 {
				found, rest = cmd.Root(), argv
			}

			return unknownCommand(found, rest[0])
		},
	}
}
