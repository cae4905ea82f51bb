package upgrade

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/image/layout"
	"antler/image/slots"
)

// healthy returns the status of a three-node cluster in which n1 is active.
func healthy() *antlerv1.ClusterStatus {
	replica := func() *antlerv1.Replica { return &antlerv1.Replica{Disk: "UpToDate", UpToDate: true} }

	return &antlerv1.ClusterStatus{
		Authority: &antlerv1.Authority{Quorum: true},
		Serving:   &antlerv1.Serving{Node: "n1"},
		Space:     &antlerv1.Space{Chunkservers: 3, ChunkserversExpected: 3},
		Nodes: []*antlerv1.NodeStatus{
			{Name: "n1", Alive: true, Roles: []string{"metadata", "chunkserver"}, Replica: replica()},
			{Name: "n2", Alive: true, Roles: []string{"metadata", "chunkserver"}, Replica: replica()},
			{Name: "n3", Alive: true, Roles: []string{"witness", "chunkserver"}},
		},
	}
}

// run runs a trial on a fake clock. answer returns the status for the given number of elapsed seconds.
func run(t *testing.T, answer func(second int) (*antlerv1.ClusterStatus, error)) (took time.Duration, reported []string, err error) {
	t.Helper()

	return runFor(t, 0, answer)
}

func runFor(t *testing.T, limit time.Duration, answer func(second int) (*antlerv1.ClusterStatus, error)) (took time.Duration, reported []string, err error) {
	t.Helper()

	begin := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	now := begin

	err = Trial{
		Node:    "n2",
		Timeout: limit,
		Status:  func(context.Context) (*antlerv1.ClusterStatus, error) { return answer(int(now.Sub(begin).Seconds())) },
		Report:  func(unmet string) { reported = append(reported, unmet) },
		Now:     func() time.Time { return now },
		Sleep: func(_ context.Context, d time.Duration) error {
			now = now.Add(d)

			return nil
		},
	}.Run(context.Background())

	return now.Sub(begin), reported, err
}

func TestTrialWaitsForStableHealth(t *testing.T) {
	took, reported, err := run(t, func(second int) (*antlerv1.ClusterStatus, error) {
		status := healthy()

		switch {
		case second < 20:
			return nil, errors.New("no such socket")
		case second >= 24 && second < 30:
			status.Nodes[1].Replica.Disk = "Inconsistent"
		}

		return status, nil
	})
	require.NoError(t, err)
	require.Equal(t, 40*time.Second, took, "ten seconds after the node last became healthy")
	require.Len(t, reported, 4)
}

func TestTrialTimesOut(t *testing.T) {
	took, _, err := run(t, func(int) (*antlerv1.ClusterStatus, error) {
		status := healthy()
		status.Space.Chunkservers = 1

		return status, nil
	})
	require.ErrorContains(t, err, "1 of 3 chunkservers are connected")
	require.InDelta(t, TrialTimeout.Seconds(), took.Seconds(), 5)
}

func TestTrialTimeoutIsCapped(t *testing.T) {
	for limit, want := range map[time.Duration]time.Duration{time.Minute: time.Minute, time.Hour: TrialTimeout, -time.Hour: TrialTimeout} {
		took, _, err := runFor(t, limit, func(int) (*antlerv1.ClusterStatus, error) { return nil, errors.New("no such socket") })
		require.ErrorContains(t, err, "the node was not healthy within "+want.String())
		require.InDelta(t, want.Seconds(), took.Seconds(), 5)
	}
}

func TestTrialFailsOnFlappingHealth(t *testing.T) {
	_, _, err := run(t, func(second int) (*antlerv1.ClusterStatus, error) {
		status := healthy()
		status.Authority.Quorum = second%8 < 4

		return status, nil
	})
	require.Error(t, err)
}

func TestRecordDescribesOutcome(t *testing.T) {
	path := filepath.Join(t.TempDir(), "upgrade.json")
	none, err := ReadRecord(path)
	require.NoError(t, err)
	require.Empty(t, none.describe(slots.BootInfo{Slot: layout.SlotA}, slots.State{Slot: layout.SlotA}))

	require.NoError(t, Record{Slot: layout.SlotB}.Write(path))
	record, err := ReadRecord(path)
	require.NoError(t, err)

	a, b := slots.State{Slot: layout.SlotA}, slots.State{Slot: layout.SlotB}
	require.Contains(t, record.describe(slots.BootInfo{Slot: "a"}, slots.State{Slot: "a", Try: "b"}), "the next boot is its trial boot")
	require.Empty(t, record.describe(slots.BootInfo{Slot: "b", Trial: true}, a), "the trial boot is in progress")
	require.Contains(t, record.describe(slots.BootInfo{Slot: "a"}, a), "failed without recording a reason")
	require.Contains(t, record.describe(slots.BootInfo{Slot: "b"}, b), "committed")

	record.Outcome = "given up"
	require.Equal(t, "given up", record.describe(slots.BootInfo{Slot: "a"}, a))
}

func TestNotUpgradable(t *testing.T) {
	require.Contains(t, notUpgradable(slots.BootInfo{}), "reflash its boot device")
	require.Contains(t, notUpgradable(slots.BootInfo{Slot: "a"}), "boot loader")
	require.Empty(t, notUpgradable(slots.BootInfo{Slot: "a", Loader: true}))
}
