package command

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPowerRejectsAmbiguousCommandLines(t *testing.T) {
	path := cluster(t)

	for _, line := range []string{
		"reboot", "reboot n1 --all", "reboot --all -n n1", "reboot n1 -n n2", "reboot n9", "reboot n1 --force --wait",
		"shutdown --yes", "shutdown n1 n2", "shutdown --all -n n1", "shutdown --all --wait", "shutdown n9",
	} {
		code, _, errs := run(t, t.Context(), "", append([]string{"-c", path, "node"}, strings.Fields(line)...)...)
		require.Equal(t, exitUsage, code, "%s: %s", line, errs)
	}
}

func TestShutdownPromptNeedsTheName(t *testing.T) {
	for answer, want := range map[string]bool{"n2\n": true, "n1\n": false, "yes\n": false, "": false} {
		a := &app{Environment: Environment{Err: io.Discard, Terminal: strings.NewReader(answer)}, output: formatTable}

		confirmed, err := a.confirmShutdown(t.Context(), nil, "", "n2", powerFlags{})
		require.Equal(t, want, confirmed, answer)
		require.Equal(t, want, err == nil, answer)
	}
}
