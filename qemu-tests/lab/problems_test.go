package lab

import (
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
)

func TestHasProblem(t *testing.T) {
	status := &antlerv1.ClusterStatus{Problems: []*antlerv1.Problem{
		{Reason: "NODE_DOWN", Node: "n1", Summary: "n1 is unreachable"},
		{Reason: "NOT_SERVING", Summary: "no active master", Advice: "run `antlerctl failover`"},
	}}

	require.True(t, HasProblem(status, "NODE_DOWN", "n1"))
	require.True(t, HasProblem(status, "NODE_DOWN", AnyNode))
	require.True(t, HasProblem(status, "NOT_SERVING", AnyNode, "antlerctl failover"))
	require.False(t, HasProblem(status, "NODE_DOWN", "n2"))
	require.False(t, HasProblem(status, "NO_QUORUM", AnyNode))
	require.False(t, HasProblem(status, "NODE_DOWN", AnyNode, "antlerctl failover"), "the term is in another problem")
}
