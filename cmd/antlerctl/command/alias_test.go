package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFlagAndAliasAreEquivalent(t *testing.T) {
	path := cluster(t)

	for _, test := range []struct {
		command        string
		flags          []string
		valid, invalid string
		want           string
	}{
		{"node replace n1", []string{"--forget", "--discard-store"}, "OLD", "OTHER", "n1 votes with store NEW\n"},
		{"metadata restore n3/metalogger", []string{"--lose-after", "--discard-after-version"}, "90", "91", "n2 is active in epoch 9 (took 0.0 s)\n"},
	} {
		for _, flag := range test.flags {
			t.Run(flag, func(t *testing.T) {
				with := func(more ...string) (int, string, string) {
					return run(t, t.Context(), "", append(strings.Fields(test.command), append(more, "-c", path, "--reason", "fire")...)...)
				}

				code, out, errs := with(flag, test.valid)
				require.Equal(t, exitOK, code, errs)
				require.Equal(t, test.want, out)

				// An error names the flag that was used.
				code, _, errs = with(flag, test.invalid, "-o", "json")
				require.Equal(t, exitUsage, code)
				require.Contains(t, errs, fmt.Sprintf(`"fields":[{"field":%q,`, flag))

				_, out, _ = with("--help")
				require.Regexp(t, `(?m)^ +`+flag+` [A-Z]+  `, out)
			})
		}
	}
}
