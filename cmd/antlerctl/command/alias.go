package command

import "github.com/spf13/cobra"

// aliasAnnotation is the flag annotation that holds the name of the flag's alias.
const aliasAnnotation = "antler_alias"

// addFlagAlias adds a second name for a flag of cmd. Both names set the same value, and both appear in the help.
func addFlagAlias(cmd *cobra.Command, name, alias, usage string) {
	cmd.Flags().Var(cmd.Flags().Lookup(name).Value, alias, usage)
	_ = cmd.Flags().SetAnnotation(name, aliasAnnotation, []string{alias})
}

// usedFlagName returns the alias of an existing flag if the command line used the alias, and name otherwise.
func usedFlagName(cmd *cobra.Command, name string) string {
	for _, alias := range cmd.Flags().Lookup(name).Annotations[aliasAnnotation] {
		if cmd.Flags().Changed(alias) {
			return alias
		}
	}

	return name
}
