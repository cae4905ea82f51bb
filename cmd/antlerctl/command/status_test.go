package command

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	antlerv1 "antler/api/antler/v1"
)

func testTime() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }

func healthy() *antlerv1.ClusterStatus {
	replica := func(role string) *antlerv1.Replica {
		return &antlerv1.Replica{Phase: "up", Role: role, Disk: "UpToDate", Connection: "Connected", SyncPercent: 100, UpToDate: true}
	}

	logger := func(age time.Duration) *antlerv1.Metalogger {
		return &antlerv1.Metalogger{MetaVersion: 4711, LastChange: timestamppb.New(testTime().Add(-age))}
	}

	return &antlerv1.ClusterStatus{
		Name: "home", AnsweredBy: "n1", Time: timestamppb.New(testTime()), Health: antlerv1.Health_HEALTH_OK,
		Serving: &antlerv1.Serving{
			Node: "n1", Epoch: 5, Since: timestamppb.New(testTime().Add(-26 * time.Hour)), Phase: "serving",
			Addresses: []string{"192.168.1.250/24"}, MasterVersion: "4.57.5",
		},
		Authority: &antlerv1.Authority{Formed: true, Quorum: true, Leader: "n3", Epoch: 5, Holder: "n1", Voters: 3, VotersAlive: 3},
		Nodes: []*antlerv1.NodeStatus{
			{Name: "n1", Address: "192.168.1.11", Roles: []string{"metadata", "chunkserver"}, Alive: true, Serving: true, Replica: replica("Primary"), Metalogger: logger(12 * time.Second)},
			{Name: "n2", Address: "192.168.1.12", Roles: []string{"metadata", "chunkserver"}, Alive: true, Replica: replica("Secondary"), Metalogger: logger(-time.Second)},
			{Name: "n3", Address: "192.168.1.13", Roles: []string{"witness", "chunkserver"}, Alive: true, Leader: true},
		},
		Space: &antlerv1.Space{TotalBytes: 3 << 40, FreeBytes: 5 << 39, Chunks: 1234, Chunkservers: 3, ChunkserversExpected: 3},
	}
}

func degraded() *antlerv1.ClusterStatus {
	c, _ := proto.Clone(healthy()).(*antlerv1.ClusterStatus)
	c.Health = antlerv1.Health_HEALTH_DEGRADED
	c.Nodes[1].Replica = &antlerv1.Replica{Phase: "up", Role: "Secondary", Disk: "Inconsistent", Connection: "Connected", SyncPercent: 45.2}
	c.Nodes[2].Alive, c.Nodes[2].Leader = false, false
	c.Nodes[0].Leader, c.Nodes[0].Metalogger = true, &antlerv1.Metalogger{}
	c.Nodes[1].ServicesDown = []string{"chunkserver"}
	c.Authority.Leader, c.Authority.VotersAlive = "n1", 2
	c.Space.Chunkservers = 1
	c.Problems = []*antlerv1.Problem{
		{Severity: antlerv1.Problem_SEVERITY_ERROR, Node: "n3", Summary: "n3 is unreachable (last contact 2026-03-01T11:58:00Z)", Advice: "check its power, console and network; it rejoins automatically"},
		{Severity: antlerv1.Problem_SEVERITY_WARNING, Node: "n2", Summary: "replica on n2 is resyncing (45 %)", Advice: "wait: only one replica is complete until the resync finishes"},
	}

	return c
}

func down() *antlerv1.ClusterStatus {
	c, _ := proto.Clone(healthy()).(*antlerv1.ClusterStatus)
	c.Health = antlerv1.Health_HEALTH_DOWN
	c.Serving = &antlerv1.Serving{Epoch: 5}
	c.Authority = &antlerv1.Authority{Formed: true, Epoch: 5, Voters: 3, VotersAlive: 1}
	c.Space = &antlerv1.Space{ChunkserversExpected: 3}
	c.Nodes[0].Alive, c.Nodes[0].Serving = false, false
	c.Nodes[1].Replica = &antlerv1.Replica{Phase: "refused", Error: "/dev/vdb holds ext4"}
	c.Nodes[2].Alive, c.Nodes[2].Leader = false, false
	c.Problems = []*antlerv1.Problem{{Severity: antlerv1.Problem_SEVERITY_ERROR, Summary: "the replica on n2: /dev/vdb holds ext4: use a blank disk"}}

	return c
}

// golden compares got with testdata/NAME. `go test ./cmd/antlerctl/command -update` rewrites the file.
func golden(t *testing.T, name, got string) {
	t.Helper()

	path := filepath.Join("testdata", name)

	if f := flag.Lookup("update"); f != nil && f.Value.String() == "true" {
		require.NoError(t, os.WriteFile(path, []byte(got), 0o644))
	}

	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

func TestStatusOutput(t *testing.T) {
	for name, status := range map[string]*antlerv1.ClusterStatus{"healthy": healthy(), "degraded": degraded(), "down": down()} {
		t.Run(name, func(t *testing.T) {
			var out bytes.Buffer

			require.NoError(t, showStatus(&out, status))
			golden(t, "status-"+name+".txt", out.String())
		})
	}
}

func TestStatusOutputWithRaft(t *testing.T) {
	c := healthy()
	c.Replication, c.Timing = "raft", &antlerv1.Timing{Profile: "fast", Lease: durationpb.New(600 * time.Millisecond)}
	c.Authority.Leader, c.Authority.Voters, c.Authority.VotersAlive = "n1", 5, 3
	c.Health, c.Nodes = antlerv1.Health_HEALTH_DEGRADED, c.Nodes[:2]
	c.Nodes[0].Leader, c.Nodes[1].Follower = true, &antlerv1.Follower{Phase: "ready", MetaVersion: 4711}

	for i, node := range []*antlerv1.NodeStatus{
		{Unstable: true, Replica: c.Nodes[1].Replica, Follower: &antlerv1.Follower{Phase: "ready", MetaVersion: 4700, Lag: 11}},
		{NotVoting: "its store is damaged", Replica: &antlerv1.Replica{Phase: "down"}},
		{Joining: true, NotVoting: "it is not a voter yet"},
	} {
		node.Name, node.Address = fmt.Sprintf("n%d", i+3), fmt.Sprintf("192.168.1.1%d", i+3)
		node.Alive, node.Roles = true, []string{"metadata"}
		c.Nodes = append(c.Nodes, node)
	}

	var out bytes.Buffer

	require.NoError(t, showStatus(&out, c))
	golden(t, "status-raft.txt", out.String())
}

func TestStatusPrintsProblemsAndAdviceOnce(t *testing.T) {
	problem := func(summary, advice string) *antlerv1.Problem {
		return &antlerv1.Problem{Severity: antlerv1.Problem_SEVERITY_ERROR, Summary: summary, Advice: advice}
	}

	var out bytes.Buffer

	showProblems(&out, []*antlerv1.Problem{
		problem("n2 is unreachable", "check its power"), problem("n3 is unreachable", "check its power"),
		problem("disk failed", ""), problem("disk failed", ""), problem("no active master", ""),
	})
	require.Equal(t, `
ERROR: n2 is unreachable
ERROR: n3 is unreachable
  -> check its power

ERROR: disk failed

ERROR: no active master
`, out.String())
}

func TestStatusMarksOutdatedReplica(t *testing.T) {
	node := healthy().GetNodes()[1]
	require.Equal(t, "Secondary UpToDate", replicaState(node, true))

	node.Replica.UpToDate = false
	require.Equal(t, "Secondary UpToDate (outdated)", replicaState(node, true))
	require.Equal(t, "Secondary UpToDate", replicaState(node, false), "the cluster is not formed yet")
}

func TestStatusShowsFollower(t *testing.T) {
	for want, follower := range map[string]*antlerv1.Follower{
		"follower n2 is ready at version 70, lag 3\n": {Phase: "ready", MetaVersion: 70, Lag: 3},
		"follower n2 is waiting: no master\n":         {Phase: "waiting", Error: "no master"},
	} {
		var out strings.Builder

		status := healthy()
		status.GetNodes()[1].Follower = follower
		require.NoError(t, showStatus(&out, status))
		require.Contains(t, out.String(), want)
	}
}

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		1500 * time.Millisecond: "1s",
		90 * time.Second:        "1m30s",
		125 * time.Minute:       "2h5m",
		50 * time.Hour:          "2d2h",
	} {
		require.Equal(t, want, formatDuration(d))
	}
}
