package command

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"antler/api/constants"
)

// linkedCommit is the commit that the Makefile passes to the linker.
var linkedCommit string

// archivedCommit is the commit in a tree from `git archive` (export-subst in .gitattributes), and otherwise the
// placeholder for it.
//
//go:embed commit.txt
var archivedCommit string

// addVersionFlag adds --version. Defining the flag here keeps cobra from taking the shorthand -v.
func addVersionFlag(root *cobra.Command) {
	var settings []debug.BuildSetting
	if info, ok := debug.ReadBuildInfo(); ok {
		settings = info.Settings
	}

	root.Version = fmt.Sprintf("%s (commit %s)", constants.Version, buildCommit(archivedCommit, linkedCommit, settings))
	root.Flags().Bool("version", false, "print the version and the commit of antlerctl")
}

// buildCommit returns the commit of this build, with the suffix -dirty if the tree had uncommitted changes. An
// archive's commit has priority: if the archive is unpacked inside another repository, git reports that repository's.
func buildCommit(archived, linked string, settings []debug.BuildSetting) string {
	if !strings.HasPrefix(archived, "$") {
		return strings.TrimSpace(archived)
	}

	if linked != "" {
		return linked
	}

	stamped := map[string]string{}
	for _, setting := range settings {
		stamped[setting.Key] = setting.Value
	}

	switch revision := stamped["vcs.revision"]; {
	case revision == "":
		return "unknown: build with make, or with go build -buildvcs=true"
	case stamped["vcs.modified"] == "true":
		return revision + "-dirty"
	default:
		return revision
	}
}

func (a *app) versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the antlerctl version",
		Example: "  antlerctl version\n  antlerctl --version          # also prints the commit\n  antlerctl status -o json | jq -r '.cluster.nodes[] | .name + \" \" + .version'",
		Args:    noArgs,
		RunE: func(*cobra.Command, []string) error {
			switch a.output {
			case formatJSON:
				return json.NewEncoder(a.Out).Encode(map[string]string{"version": constants.Version})
			case formatYAML:
				_, err := fmt.Fprintf(a.Out, "---\nversion: %q\n", constants.Version)

				return err
			default:
				_, err := fmt.Fprintln(a.Out, constants.Version)

				return err
			}
		},
	}
}
