package command

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNodeReplaceRequiresConfirmation(t *testing.T) {
	path := cluster(t)

	code, out, errs := run(t, t.Context(), "", "-c", path, "node", "replace", "n1")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, `n1 has lost its Raft store OLD, and runs with the new, empty store NEW.

Permanently lost:
  - store OLD

Its replica is blank

Nothing was changed. To proceed:
  antlerctl node replace n1 --forget OLD --reason "..."
`, out)

	code, out, errs = run(t, t.Context(), "", "-c", path, "node", "replace", "n1", "--forget", "OLD", "--reason", "burnt")
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "n1 votes with store NEW\n", out)

	code, out, errs = run(t, t.Context(), "", "-c", path, "node", "replace", "n1", "-o", "json")
	require.Equal(t, exitOK, code, errs)
	require.Contains(t, out, `"old_store": "OLD"`)
	require.Contains(t, out, `"done": false`)
}

func TestNodeReplaceErrorNamesArgument(t *testing.T) {
	code, _, errs := run(t, t.Context(), "", "-c", cluster(t), "node", "replace", "n9")
	require.NotEqual(t, exitOK, code)
	require.Contains(t, errs, "NODE: there is no such node")
}
