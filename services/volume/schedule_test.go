package volume

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// runSchedules advances the clock, runs the schedules as a newly active node, and returns the names of all snapshots.
func (b *fixture) runSchedules(t *testing.T, after time.Duration) (names []string) {
	t.Helper()

	b.now = b.now.Add(after)
	_, err := b.newStore("cluster-1").RunSchedules(t.Context())
	require.NoError(t, err)

	for next, more := "", true; more; more = next != "" {
		var page []Snapshot

		page, next, err = b.SnapshotPage(t.Context(), "", next, 2)
		require.NoError(t, err)

		for _, s := range page {
			names = append(names, s.Name)
		}
	}

	return names
}

func (b *fixture) hourly(t *testing.T, name string, keep int, confirm bool) ScheduleChange {
	t.Helper()

	change, err := b.SetSchedule(t.Context(), name, time.Hour, keep, confirm)
	require.NoError(t, err)

	return change
}

func TestScheduleKeepsItsLatestSnapshots(t *testing.T) {
	const at = "db-id-1-1h-20251120-"

	b := newFixture(t)
	v := b.create(t, "db")
	b.hourly(t, "db", 2, false)
	require.DirExists(t, b.path(".schedules", "v1@db@id-1@60@2"), "the stored format never changes")

	// Retention spares a manual snapshot, whatever its name.
	_, err := b.CreateSnapshot(t.Context(), at+"0100", "db", v.ID, nil)
	require.NoError(t, err)

	require.Equal(t, []string{at + "0100", at + "1200"}, b.runSchedules(t, 0))
	require.Len(t, b.runSchedules(t, 59*time.Minute), 2)
	require.Len(t, b.runSchedules(t, time.Minute), 3)
	require.Equal(t, []string{at + "0100", at + "1300", at + "1800"}, b.runSchedules(t, 5*time.Hour))

	require.False(t, b.hourly(t, "db", 1, false).Done)
	require.Len(t, b.runSchedules(t, 0), 3)
	require.True(t, b.hourly(t, "db", 1, true).Done)
	require.Equal(t, []string{at + "0100", at + "1800"}, b.runSchedules(t, 0))
	require.Equal(t, []string{at + "0100", at + "1500", at + "1800"}, b.runSchedules(t, -3*time.Hour), "the clock was set back")
}

func TestFailingScheduleLosesNoSnapshot(t *testing.T) {
	b := newFixture(t)
	b.create(t, "db")
	b.hourly(t, "db", 1, false)
	names := b.runSchedules(t, 0)

	b.now, b.quiesce = b.now.Add(time.Hour), func(func() error) error { return errors.New("no pause") }
	_, err := b.RunSchedules(t.Context())
	require.ErrorContains(t, err, "no pause")
	require.Contains(t, b.events, "volume.snapshot-failed")
	require.True(t, b.exists(".snapshots", names[0]))
}

func TestSchedulesSharePauseButNotFailure(t *testing.T) {
	b := newFixture(t)
	pauses := 0
	b.quiesce = func(do func() error) error { pauses++; return do() }
	long := strings.Repeat("x", MaxName-1)

	for i := range 3 {
		b.hourly(t, b.create(t, fmt.Sprint(long, i)).Name, 5, false)
	}

	require.Len(t, b.runSchedules(t, 0), 3)
	require.Equal(t, 1, pauses)

	require.NoError(t, os.Remove(b.path(long+"0", "data")))

	b.now = b.now.Add(time.Hour)
	_, err := b.RunSchedules(t.Context())
	require.ErrorIs(t, err, ErrPrecondition)

	all, err := b.ListSnapshots(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 5)
}

func TestScheduleFollowsVolumeThroughArchive(t *testing.T) {
	b := newFixture(t)
	b.create(t, "db")
	b.hourly(t, "db", 5, false)

	_, err := b.Delete(t.Context(), "db", 0)
	require.NoError(t, err)
	require.Empty(t, b.runSchedules(t, 0))

	_, err = b.Undelete(t.Context(), "db", "")
	require.NoError(t, err)
	require.Len(t, b.runSchedules(t, 0), 1)

	gone, err := b.Delete(t.Context(), "db", 0)
	require.NoError(t, err)
	require.NoError(t, b.PurgeArchived(t.Context(), gone.ID))
	b.create(t, "db")
	require.Len(t, b.runSchedules(t, time.Hour), 1, "a new volume does not inherit the schedule")

	next, err := b.RunSchedules(t.Context())
	require.NoError(t, err)
	require.Zero(t, next, "no schedule remains")
}
