package command

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

// quoted matches a quoted string or a command substitution, which is one word on a command line.
var quoted = regexp.MustCompile(`"[^"]*"|'[^']*'|\$\([^)]*\)`)

// TestExamplesAreValidCommandLines checks that every command has examples, and that they name existing commands and
// flags and have the right number of arguments.
func TestExamplesAreValidCommandLines(t *testing.T) {
	var all func(*cobra.Command, func(*cobra.Command))

	all = func(cmd *cobra.Command, each func(*cobra.Command)) {
		each(cmd)

		for _, child := range cmd.Commands() {
			if child.Name() != "completion" {
				all(child, each)
			}
		}
	}

	all(New(Environment{Now: time.Now}), func(cmd *cobra.Command) {
		require.NotEmpty(t, cmd.Short, cmd.CommandPath())
		require.Contains(t, cmd.Example, "antlerctl", "%s has no example", cmd.CommandPath())

		for _, line := range strings.Split(cmd.Example, "\n") {
			checkExample(t, line)
		}
	})
}

func checkExample(t *testing.T, line string) {
	t.Helper()

	line, _, _ = strings.Cut(quoted.ReplaceAllString(line, "WORD"), "#")
	line, _, _ = strings.Cut(line, "|")
	line, _, _ = strings.Cut(line, ">")

	words := strings.Fields(line)
	if len(words) == 0 || words[0] != "antlerctl" {
		return // not an antlerctl command
	}

	root := New(Environment{Now: time.Now})

	cmd, rest, err := root.Find(words[1:])
	require.NoError(t, err, line)

	cmd.SetContext(context.Background())
	require.NoError(t, cmd.ParseFlags(rest), line)
	require.NoError(t, cmd.ValidateArgs(cmd.Flags().Args()), line)
	require.NoError(t, checkRequired(cmd), line)
}
