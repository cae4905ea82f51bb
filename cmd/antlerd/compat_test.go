package main

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"antler/api/compat"
)

// commandLines lists a command and its subcommands under every name and alias, each with the flags that it accepts.
func commandLines(parent string, cmd *cobra.Command) []string {
	var lines []string

	for _, name := range append([]string{cmd.Name()}, cmd.Aliases...) {
		path := strings.TrimSpace(parent + " " + name)
		lines = append(lines, path)

		addFlag := func(flag *pflag.Flag) {
			lines = append(lines, path+" --"+flag.Name+" "+flag.Value.Type())
			if flag.Shorthand != "" {
				lines = append(lines, path+" --"+flag.Name+" -"+flag.Shorthand)
			}
		}

		cmd.LocalFlags().VisitAll(addFlag)
		cmd.InheritedFlags().VisitAll(addFlag)

		for _, sub := range cmd.Commands() {
			lines = append(lines, commandLines(path, sub)...)
		}
	}

	return lines
}

func TestReleasedCommandsAndFlagsExist(t *testing.T) {
	root := command()
	root.InitDefaultVersionFlag()

	compat.Superset(t, "commands.txt", commandLines("", root))
}
