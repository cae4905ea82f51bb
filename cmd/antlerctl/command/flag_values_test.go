package command

import (
	"io"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

// Every flag of every command either reads a number as written or names the right form.
func TestFlagsReadNumbersAsWritten(t *testing.T) {
	checked := 0

	var visit func(*cobra.Command)

	visit = func(cmd *cobra.Command) {
		cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			name := cmd.CommandPath() + " --" + flag.Name

			switch flag.Value.Type() {
			case "duration":
				require.NoError(t, flag.Value.Set("7d"), name)
				require.Equal(t, "168h0m0s", flag.Value.String(), name)
				require.ErrorContains(t, flag.Value.Set("1M"), "minutes or months", name)
			case "int", "uint32", "uint64":
				for _, ten := range []string{"010", "1_0", "0xa", "0XA", "0x_a", "0o12", "0O12", "0b1010", "0B10_10"} {
					require.NoError(t, flag.Value.Set(ten), "%s=%s", name, ten)
					require.Equal(t, "10", flag.Value.String(), "%s=%s", name, ten)
				}
			case "bool":
			default:
				return
			}

			for _, wrong := range []string{"1.9", "-1", "0x", "0b2", "0x10000000000000000", "1,000", "much", "99999999999999999999"} {
				err := flag.Value.Set(wrong)
				require.Error(t, err, "%s=%s", name, wrong)
				require.NotRegexp(t, `strconv|time:|syntax`, err.Error())
			}

			checked++
		})

		for _, child := range cmd.Commands() {
			visit(child)
		}
	}

	visit(New(Environment{Err: io.Discard}))
	require.Greater(t, checked, 10)
}

func TestSinceAcceptsDaysAndPrintedTimes(t *testing.T) {
	now := time.Date(2026, time.March, 8, 0, 0, 0, 0, time.UTC)
	a := &app{Environment: Environment{Now: func() time.Time { return now }}}

	for _, text := range []string{"7d", "2026-03-01", "2026-03-01 00:00:00.000", "2026-03-01T01:00:00+01:00"} {
		at, err := a.parseSince(text)
		require.NoError(t, err, text)
		require.Equal(t, now.AddDate(0, 0, -7), at.UTC(), text)
	}
}

func TestLeadingZeroGetsAWarning(t *testing.T) {
	for number, warns := range map[string]bool{"010": true, "10": false, "07": false, "0o10": false} {
		code, _, errs := run(t, t.Context(), "", "events", "--tail", number, "--help")
		require.Equal(t, exitOK, code, errs)

		if warns {
			require.Contains(t, errs, "--tail 010 is read as decimal 10")
		} else {
			require.Empty(t, errs, number)
		}
	}
}
