package command

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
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

func TestReplacementOfDamagedStoreNamesNoNewOne(t *testing.T) {
	for done, want := range map[bool]string{false: "n2 cannot use its Raft store OLD, and would get a new, empty one.\n", true: "n2 votes with a new store\n"} {
		var out strings.Builder

		require.NoError(t, showReplacement(&out, &antlerv1.ReplaceNodeResponse{Node: "n2", OldStore: "OLD", Done: done}))
		require.Contains(t, out.String(), want)
	}
}
