package volume

import (
	"context"
	"fmt"
	"iter"
	"slices"
)

// Origin tells what took a snapshot.
type Origin string

// The origins of snapshots.
const (
	OriginManual     Origin = "manual"
	OriginSchedule   Origin = "schedule"
	OriginRestore    Origin = "restore"
	OriginKubernetes Origin = "kubernetes"
)

// labelCSIName is set by the CSI driver.
const labelCSIName = "csi/name"

// Origin returns what took the snapshot.
func (s Snapshot) Origin() Origin {
	switch {
	case s.Labels[labelCSIName] != "" || s.Group != (Group{}):
		return OriginKubernetes
	case s.Labels[labelSchedule] != "":
		return OriginSchedule
	case s.Labels[labelRestore] != "":
		return OriginRestore
	default:
		return OriginManual
	}
}

// Path returns the path of the snapshot's files from the MooseFS root.
func (s Snapshot) Path() string { return PathOf(snapshotDir + "/" + s.Name) }

// GetSnapshot returns the named snapshot with its usage.
func (s *Store) GetSnapshot(ctx context.Context, name string) (Snapshot, error) {
	op := fmt.Sprintf("get snapshot %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Snapshot{}, classify(op, err)
	}

	return withTree(ctx, s, op, func(ctx context.Context, t *tree) (Snapshot, error) {
		found, err := s.readSnapshots(ctx, t, slices.Values([]string{name}), "")
		if err != nil && !isNotExist(err) {
			return Snapshot{}, err
		}

		if len(found) == 0 {
			return Snapshot{}, failf(ErrNotFound, "snapshot %s does not exist: run \"antlerctl volume snapshot list\"", name)
		}

		return found[0], nil
	})
}

// SnapshotPage examines at most size snapshots whose names sort after the given one, and returns those of the named
// volume ("" for all) with their usage. next continues the listing, and is empty at its end.
func (s *Store) SnapshotPage(ctx context.Context, of, after string, size int) (page []Snapshot, next string, err error) {
	const op = "list snapshots"

	names, err := withTree(ctx, s, op, func(_ context.Context, t *tree) ([]string, error) { return t.entries(snapshotDir) })
	if err != nil {
		return nil, "", err
	}

	names = slices.DeleteFunc(names, func(name string) bool { return name <= after || CheckName(name) != nil })
	if len(names) > size {
		names, next = names[:size], names[size-1]
	}

	page, err = readInBatches(ctx, s, op, func(*tree) ([]string, error) { return names, nil },
		func(ctx context.Context, t *tree, batch iter.Seq[string]) ([]Snapshot, error) {
			return s.readSnapshots(ctx, t, batch, of)
		})

	return page, next, err
}

// readSnapshots returns the snapshots among names with their usage. A non-empty volume name filters them.
func (s *Store) readSnapshots(ctx context.Context, t *tree, names iter.Seq[string], of string) ([]Snapshot, error) {
	snapshots, err := t.track(t.volumes.sub(snapshotDir))
	if err != nil {
		return nil, err
	}

	records, err := loadSnapshots(snapshots, names)
	if err != nil {
		return nil, err
	}

	var (
		out   []Snapshot
		paths [][]string
	)

	for _, r := range records {
		if of == "" || r.Volume == of {
			out, paths = append(out, r.snapshot()), append(paths, []string{snapshotDir, r.Name, dataDir})
		}
	}

	quotas, err := s.usageOf(ctx, t, paths)
	for i, quota := range quotas {
		out[i].Used, out[i].UsedInodes = quota.Used, quota.UsedInodes
	}

	return out, err
}
