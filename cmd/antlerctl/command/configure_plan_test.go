package command

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

// fakeNode reports a file as in force only if the request has the check flag, which the first release knows too.
func TestConfigureDryRunOnlyChecks(t *testing.T) {
	path := cluster(t)

	code, out, errs := run(t, t.Context(), "", "-c", path, "node", "configure", "--dry-run", filepath.Join(filepath.Dir(path), "n2.yaml"))
	require.Equal(t, exitOK, code, errs)
	require.Equal(t, "n2: configuration unchanged\n", out)
	require.Equal(t, "dry run: nothing was changed\n", errs)
}

func TestDescribeConfigurePlan(t *testing.T) {
	changes := []*antlerv1.ConfigChange{{Path: "node.network.gateway", To: "10.5.0.254"}, {Path: "pki.key", From: "(hidden)", To: "(hidden)"}}

	const listed = "  node.network.gateway: (unset) -> 10.5.0.254\n  pki.key: replaced\n"

	for want, plan := range map[string]*antlerv1.ConfigureResponse{
		"n1: would restart antlerd only\n" + listed:                             {Changes: changes},
		"n1: would refuse this change\n" + listed:                               {Changes: changes, Refusal: "n1 is a Raft voter"},
		"n1: would reboot\n" + listed + "  the reboot would wait: n2 is down\n": {Changes: changes, RestartsMachine: true, WaitsFor: "n2 is down"},
		"n1: would reboot\n  this node's antlerd is too old":                    {RestartsMachine: true},
	} {
		plan.Node = "n1"
		require.Contains(t, describeConfigurePlan(plan), want)
	}
}
