package volume

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"antler/api/events"
)

// Limits on a Schedule.
const (
	MinEvery         = time.Minute
	MaxEvery         = 366 * 24 * time.Hour
	MaxKeptSnapshots = 1000
)

const (
	// labelSchedule marks the snapshots that a schedule took, and may therefore delete.
	labelSchedule = "antler/schedule"
	// periodTime is the layout of the time in a scheduled snapshot's name.
	periodTime = "20060102-1504"
)

// Schedule takes a snapshot of a volume once in each period, and keeps the latest ones. A volume can have one schedule
// for each period length.
type Schedule struct {
	Volume, VolumeID string
	Every            time.Duration
	Keep             int
	// Snapshots lists the names of the schedule's snapshots, oldest first.
	Snapshots []string
	// Next is when the next snapshot is due. It is in the past while one is overdue.
	Next time.Time
}

// entry returns the name of the schedule's directory in .schedules. The name holds the whole schedule, so one listing
// reads all schedules, and one rename changes a schedule.
func (c Schedule) entry() string {
	return fmt.Sprintf("v1@%s@%s@%d@%d", c.Volume, c.VolumeID, c.Every/time.Minute, c.Keep)
}

func parseSchedule(entry string) (c Schedule, valid bool) {
	var minutes int64

	_, err := fmt.Sscanf(strings.ReplaceAll(entry, "@", " "), "v1 %s %s %d %d", &c.Volume, &c.VolumeID, &minutes, &c.Keep)
	c.Every = time.Duration(minutes) * time.Minute

	return c, err == nil && c.check() == nil && c.entry() == entry
}

func (c Schedule) check() error {
	if c.Every < MinEvery || c.Every > MaxEvery || c.Every%time.Minute != 0 {
		return failf(ErrInvalid, "the period %s is not a whole number of minutes from 1m to 366d", c.Every)
	}

	if c.Keep < 1 || c.Keep > MaxKeptSnapshots {
		return failf(ErrInvalid, "the number of snapshots to keep, %d, is outside 1..%d", c.Keep, MaxKeptSnapshots)
	}

	return CheckName(c.Volume)
}

// prefix returns the start of the names of the schedule's snapshots.
func (c Schedule) prefix() string {
	every := fmt.Sprintf("%dm", c.Every/time.Minute)
	if c.Every%time.Hour == 0 {
		every = fmt.Sprintf("%dh", c.Every/time.Hour)
	}

	return fmt.Sprintf("%.58s-%.8s-%s-", c.Volume, c.VolumeID, every)
}

// nameAt returns the name of the snapshot for the period that contains now. Every node computes the same name, so a
// failover neither repeats nor skips a snapshot.
func (c Schedule) nameAt(now time.Time) string {
	return c.prefix() + now.UTC().Truncate(c.Every).Format(periodTime)
}

// withSnapshots sets Snapshots and Next from the sorted names of all snapshots.
func (c Schedule) withSnapshots(names []string, now time.Time) Schedule {
	prefix := c.prefix()
	c.Snapshots, c.Next = nil, now.UTC().Truncate(c.Every)

	for i, _ := slices.BinarySearch(names, prefix); i < len(names) && strings.HasPrefix(names[i], prefix); i++ {
		if _, err := time.Parse(periodTime, names[i][len(prefix):]); err == nil {
			c.Snapshots = append(c.Snapshots, names[i])
		}
	}

	if slices.Contains(c.Snapshots, c.nameAt(now)) {
		c.Next = c.Next.Add(c.Every)
	}

	return c
}

// surplus returns the snapshots beyond Keep. Snapshots from the future, after the clock was set back, do not count:
// they would displace every new one.
func (c Schedule) surplus(now time.Time) []string {
	count, found := slices.BinarySearch(c.Snapshots, c.nameAt(now))
	if found {
		count++
	}

	return c.Snapshots[:max(0, count-c.Keep)]
}

// Schedules returns all schedules, including the suspended ones of deleted volumes.
func (s *Store) Schedules(ctx context.Context) ([]Schedule, error) {
	return s.schedulesAt(ctx, s.opts.Now())
}

func (s *Store) schedulesAt(ctx context.Context, now time.Time) ([]Schedule, error) {
	return withTree(ctx, s, "list snapshot schedules", func(_ context.Context, t *tree) ([]Schedule, error) {
		all, err := t.schedules()
		if err != nil || len(all) == 0 {
			return nil, err
		}

		names, err := t.entries(snapshotDir)
		for i, c := range all {
			all[i] = c.withSnapshots(names, now)
		}

		return all, err
	})
}

// schedules returns all schedules, without their snapshots.
func (t *tree) schedules() ([]Schedule, error) {
	entries, err := t.entries(scheduleDir)

	var all []Schedule

	for _, entry := range entries {
		if c, valid := parseSchedule(entry); valid {
			all = append(all, c)
		}
	}

	return all, err
}

// ScheduleChange is the result of SetSchedule.
type ScheduleChange struct {
	Schedule Schedule
	// Surplus lists the existing snapshots that the schedule does not keep.
	Surplus []string
	Done    bool
}

// SetSchedule adds a schedule, or changes how many snapshots it keeps. If that would delete snapshots, it changes
// nothing without confirm.
func (s *Store) SetSchedule(ctx context.Context, name string, every time.Duration, keep int, confirm bool) (ScheduleChange, error) {
	op := fmt.Sprintf("schedule snapshots of volume %.*s", MaxName, name)
	want := Schedule{Volume: name, Every: every, Keep: keep}

	if err := want.check(); err != nil {
		return ScheduleChange{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(_ context.Context, t *tree) (ScheduleChange, error) {
		r, err := t.load(t.volumes, name, name)
		if err != nil {
			return ScheduleChange{}, err
		}

		names, err := t.entries(snapshotDir)
		if err != nil {
			return ScheduleChange{}, err
		}

		want.VolumeID = r.ID
		out := ScheduleChange{Schedule: want.withSnapshots(names, s.opts.Now())}
		out.Surplus = out.Schedule.surplus(s.opts.Now())

		if out.Done = confirm || len(out.Surplus) == 0; !out.Done {
			return out, nil
		}

		defer notify(s.rescheduled)

		if err := t.storeSchedule(want); err != nil {
			return ScheduleChange{}, err
		}

		s.opts.Emit(events.VolumeModified, fmt.Sprintf("volume %s gets a snapshot every %s, and keeps %d", name, every, keep))

		return out, nil
	})
}

func (t *tree) storeSchedule(want Schedule) error {
	all, err := t.schedules()
	if err != nil {
		return err
	}

	parent, err := t.track(t.volumes.mkdir(scheduleDir, 0o700))
	if err != nil {
		return err
	}

	for _, have := range all {
		if have.VolumeID == want.VolumeID && have.Every == want.Every && have.Keep != want.Keep {
			return parent.rename(have.entry(), parent, want.entry())
		}
	}

	_, err = t.track(parent.mkdir(want.entry(), 0o700))

	return err
}

// DeleteSchedules removes the volume's schedule with the given period, or all of them for 0. Their snapshots stay. It
// returns ErrNotFound if there is no such schedule.
func (s *Store) DeleteSchedules(ctx context.Context, name string, every time.Duration) error {
	op := fmt.Sprintf("delete snapshot schedule of volume %.*s", MaxName, name)

	_, err := mutate(ctx, s, op, func(_ context.Context, t *tree) (struct{}, error) {
		all, err := t.schedules()
		if err != nil {
			return struct{}{}, err
		}

		all = slices.DeleteFunc(all, func(c Schedule) bool { return c.Volume != name || every != 0 && c.Every != every })
		if len(all) == 0 {
			return struct{}{}, failf(ErrNotFound, "there is no such schedule: run \"antlerctl volume schedule list\"")
		}

		for _, c := range all {
			if err := s.removeSchedule(t, c); err != nil {
				return struct{}{}, err
			}
		}

		return struct{}{}, nil
	})

	return err
}

func (s *Store) removeSchedule(t *tree, c Schedule) error {
	parent, err := t.track(t.volumes.sub(scheduleDir))
	if err == nil {
		err = parent.remove(c.entry())
	}

	if err == nil {
		s.opts.Emit(events.VolumeModified, fmt.Sprintf("volume %s no longer gets a snapshot every %s", c.Volume, c.Every))
	}

	return err
}
