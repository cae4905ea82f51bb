package health_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/resources"
	"antler/services/health"
)

func TestStopBlocker(t *testing.T) {
	for name, tc := range map[string]struct {
		status  *antlerv1.ClusterStatus
		node    string
		blocked bool
	}{
		"healthy":                  {raftStatus(3), "n1", false},
		"one of three is down":     {raftStatus(3, down("n3")), "n2", true},
		"one of five is down":      {raftStatus(5, down("n3")), "n2", false},
		"two of five are out":      {raftStatus(5, down("n3"), notVoting("n4")), "n2", true},
		"the faulty node itself":   {raftStatus(3, notVoting("n2")), "n2", false},
		"another node is leaving":  {raftStatus(5, report("n3", func(r *resources.Report) { r.Leaving = true })), "n2", true},
		"the last current replica": {viewWith(resyncing(50)).Status(), "n1", true},
		"the witness is down":      {viewWith(down("n3")).Status(), "n2", true},
		"the witness":              {viewWith().Status(), "n3", false},
	} {
		require.Equal(t, tc.blocked, health.StopBlocker(tc.status, tc.node) != "", name)
	}

	require.NotEmpty(t, health.Indispensable(raftStatus(1), "n1"))
	require.Empty(t, health.Indispensable(raftStatus(3, chunkservers(1)), "n1"))
	require.Empty(t, health.ClusterShutdownBlocker(raftStatus(1)))
	require.NotEmpty(t, health.ClusterShutdownBlocker(viewWith(resyncing(50)).Status()))
}

func TestChunkBlocker(t *testing.T) {
	three := []string{"10.5.0.1", "10.5.0.2", "10.5.0.3"}

	for name, tc := range map[string]struct {
		status  *antlerv1.ClusterStatus
		chunks  health.Redundancy
		blocked bool
	}{
		"redundant":       {raftStatus(3), health.Redundancy{Connected: three, Settled: true}, false},
		"already lost":    {raftStatus(3), health.Redundancy{Connected: three, Settled: true, Missing: 1}, false},
		"endangered":      {raftStatus(3), health.Redundancy{Connected: three, Settled: true, Endangered: 1}, true},
		"counting":        {raftStatus(3), health.Redundancy{Connected: three}, true},
		"no response":     {raftStatus(3), health.Redundancy{Err: context.DeadlineExceeded}, true},
		"loss unnoticed":  {raftStatus(5, down("n3")), health.Redundancy{Connected: three, Settled: true}, true},
		"disconnected":    {raftStatus(3), health.Redundancy{Connected: three[1:], Settled: true, Endangered: 1}, false},
		"awaited":         {raftStatus(3), health.Redundancy{Connected: three[1:], Settled: true, Missing: 1}, true},
		"one chunkserver": {raftStatus(1), health.Redundancy{Connected: three[:1], Settled: true, Endangered: 1}, false},
	} {
		require.Equal(t, tc.blocked, health.ChunkBlocker(tc.status, "n1", tc.chunks) != "", name)
	}
}
