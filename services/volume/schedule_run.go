package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"antler/api/events"
)

// scheduleBatch is the number of scheduled snapshots that share one pause of the clients.
const scheduleBatch = 16

// RunSchedules takes the snapshots that are due, and deletes those beyond their schedule's retention. It returns the
// start of the next period, even after an error, or the zero time if it found no schedules.
func (s *Store) RunSchedules(ctx context.Context) (next time.Time, err error) {
	now := s.opts.Now()

	all, err := s.schedulesAt(ctx, now)
	if err != nil || len(all) == 0 {
		return next, err
	}

	for _, c := range all {
		if start := now.Truncate(c.Every).Add(c.Every); next.IsZero() || start.Before(next) {
			next = start
		}
	}

	var errs []error

	due := slices.DeleteFunc(all, func(c Schedule) bool { return c.Next.After(now) })
	for batch := range slices.Chunk(due, scheduleBatch) {
		errs = append(errs, s.takeBatch(ctx, batch, now))
	}

	// Retention counts existing snapshots, so a failing schedule loses none.
	all, err = s.schedulesAt(ctx, now)

	for _, c := range all {
		for _, name := range c.surplus(now) {
			errs = append(errs, s.expireSnapshot(ctx, c, name))
		}
	}

	return next, errors.Join(append(errs, err)...)
}

// takeBatch takes the snapshots together or, if that fails, one by one, so that one volume cannot block the others.
func (s *Store) takeBatch(ctx context.Context, batch []Schedule, now time.Time) error {
	if err := errors.Join(ctx.Err(), s.checkFence()); err != nil {
		return err
	}

	_, err := mutate(ctx, s, "take scheduled snapshot of volume "+batch[0].Volume, func(ctx context.Context, t *tree) (struct{}, error) {
		return struct{}{}, s.takeScheduled(ctx, t, batch, now)
	})
	if err == nil {
		return nil
	}

	if len(batch) == 1 {
		s.opts.Emit(events.VolumeSnapshotFailed, err.Error())

		return err
	}

	var errs []error
	for one := range slices.Chunk(batch, 1) {
		errs = append(errs, s.takeBatch(ctx, one, now))
	}

	return errors.Join(errs...)
}

// takeScheduled emits no event for a success: routine snapshots would displace all else from the event log.
func (s *Store) takeScheduled(ctx context.Context, t *tree, batch []Schedule, now time.Time) error {
	snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
	if err != nil {
		return err
	}

	var wanted []snapshotRecord

	for _, c := range batch {
		if _, _, err := t.loadSnapshot(snapshots, c.nameAt(now)); err == nil {
			continue
		}

		r, err := s.newSnapshotRecord(t, c.nameAt(now), c.Volume, c.VolumeID)

		switch {
		case err == nil:
			r.Labels = map[string]string{labelSchedule: c.Every.String()}
			wanted = append(wanted, r)
		case errors.Is(err, ErrNotFound):
			err = s.removeIfOrphaned(t, c)
		}

		if err != nil {
			return err
		}
	}

	if len(wanted) == 0 {
		return nil
	}

	return s.takeSnapshots(ctx, t, snapshots, wanted...)
}

// removeIfOrphaned removes the schedule of a deleted volume, unless the volume can be undeleted.
func (s *Store) removeIfOrphaned(t *tree, c Schedule) error {
	archive, err := t.track(t.volumes.mkdir(archiveDir, 0o700))
	if err != nil {
		return err
	}

	all, err := t.listArchive(archive, c.Volume)
	if err != nil || slices.ContainsFunc(all, func(a Archived) bool { return a.Volume.ID == c.VolumeID }) {
		return err
	}

	return s.removeSchedule(t, c)
}

// expireSnapshot deletes a snapshot, if the schedule took it and has not changed since it was read.
func (s *Store) expireSnapshot(ctx context.Context, c Schedule, name string) error {
	_, err := mutate(ctx, s, fmt.Sprintf("delete scheduled snapshot %s", name), func(_ context.Context, t *tree) (struct{}, error) {
		if _, err := t.descend([]string{scheduleDir, c.entry()}); err != nil {
			return struct{}{}, err
		}

		snapshots, err := t.track(t.volumes.sub(snapshotDir))
		if err != nil {
			return struct{}{}, err
		}

		r, _, err := t.loadSnapshot(snapshots, name)
		if err != nil || r.VolumeID != c.VolumeID || r.Labels[labelSchedule] == "" {
			return struct{}{}, err
		}

		return struct{}{}, s.discard(t, snapshots, name)
	})
	if isNotExist(err) || errors.Is(err, ErrNotFound) {
		return nil
	}

	return err
}
