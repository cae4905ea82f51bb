package volume

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"antler/api/events"
)

// Snapshot is a point-in-time copy of a volume. It outlives the volume.
type Snapshot struct {
	Name string
	// ID is a UUID that distinguishes snapshots that had the same name.
	ID string
	// Volume and VolumeID identify the source volume.
	Volume, VolumeID string
	// Size is the minimum size in bytes of a volume created from the snapshot.
	Size uint64
	// InodeLimit is the default inode limit of such a volume. 0 means unlimited.
	InodeLimit uint64
	Labels     map[string]string
	Created    time.Time
	// Group is the snapshot's group, or the zero value for an individual snapshot.
	Group Group
	// Used and UsedInodes are set only by GetSnapshot and SnapshotPage.
	Used, UsedInodes uint64
}

// snapshotRecord is the JSON document in a snapshot's extended attribute.
type snapshotRecord struct {
	Version    int               `json:"version"`
	ID         string            `json:"id"`
	Name       string            `json:"name"`
	Volume     string            `json:"volume"`
	VolumeID   string            `json:"volumeID"`
	Size       uint64            `json:"size"`
	InodeLimit uint64            `json:"inodeLimit,omitempty"`
	Created    time.Time         `json:"created"`
	Labels     map[string]string `json:"labels,omitempty"`
	Group      Group             `json:"group,omitzero"`
}

func (r snapshotRecord) snapshot() Snapshot {
	return Snapshot{
		Name: r.Name, ID: r.ID, Volume: r.Volume, VolumeID: r.VolumeID, Size: r.Size, InodeLimit: r.InodeLimit, Labels: r.Labels, Created: r.Created,
		Group: r.Group,
	}
}

// CreateSnapshot takes a snapshot of the volume with the given name and ID. It is idempotent by snapshot name, and
// returns ErrExists if that name belongs to a snapshot of another volume or with other labels.
func (s *Store) CreateSnapshot(ctx context.Context, name, of, id string, labels map[string]string) (Snapshot, error) {
	op := fmt.Sprintf("take snapshot %.*s of volume %.*s", MaxName, name, MaxName, of)

	if err := errors.Join(CheckName(name), CheckName(of), checkLabels(labels)); err != nil {
		return Snapshot{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) (Snapshot, error) {
		snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
		if err != nil {
			return Snapshot{}, err
		}

		have, _, err := t.loadSnapshot(snapshots, name)

		switch {
		case err == nil && have.VolumeID == id && maps.Equal(have.Labels, labels):
			return have.snapshot(), nil
		case err == nil:
			return Snapshot{}, failf(ErrExists, "the snapshot already exists for volume %s: choose another name", have.Volume)
		case !errors.Is(err, ErrNotFound):
			return Snapshot{}, err
		}

		taken, err := s.newSnapshotRecord(t, name, of, id)
		if err != nil {
			return Snapshot{}, err
		}

		taken.Labels = labels

		if err := s.takeSnapshots(ctx, t, snapshots, taken); err != nil {
			return Snapshot{}, err
		}

		s.opts.Emit(events.VolumeSnapshotTaken, fmt.Sprintf("snapshot %s of volume %s was taken", name, of))

		return taken.snapshot(), nil
	})
}

// newSnapshotRecord returns the record for a new snapshot of the volume with the given name and ID.
func (s *Store) newSnapshotRecord(t *tree, name, of, id string) (snapshotRecord, error) {
	r, err := t.load(t.volumes, of, of)
	if err == nil && r.ID != id {
		err = failf(ErrNotFound, "volume %s now has a different ID", of)
	}

	return snapshotRecord{
		Version: recordVersion, ID: s.opts.NewID(), Name: name, Volume: of, VolumeID: id, Size: r.Size, InodeLimit: r.InodeLimit,
		Created: s.opts.Now().UTC().Truncate(time.Second),
	}, err
}

// takeSnapshots takes all wanted snapshots at the same point in time under temporary names, and renames them when all
// are complete.
func (s *Store) takeSnapshots(ctx context.Context, t *tree, snapshots dir, wanted ...snapshotRecord) error {
	err := s.copyAll(ctx, t, snapshots, wanted)
	if err == nil {
		err = s.checkFence()
	}

	if err != nil {
		for _, r := range wanted {
			err = errors.Join(err, s.discard(t, snapshots, creatingPrefix+r.Name))
		}

		return err
	}

	for _, r := range wanted {
		if err := snapshots.rename(creatingPrefix+r.Name, snapshots, r.Name); err != nil {
			return err
		}
	}

	return nil
}

// copyAll copies the volumes and writes the snapshot records. Clients are quiesced only for the copies themselves.
func (s *Store) copyAll(ctx context.Context, t *tree, snapshots dir, wanted []snapshotRecord) error {
	from, to := make([]dir, len(wanted)), make([]dir, len(wanted))

	for i, r := range wanted {
		err := s.discard(t, snapshots, creatingPrefix+r.Name)
		if err == nil {
			from[i], err = t.track(t.volumes.sub(r.Volume))
		}

		if err == nil {
			to[i], err = t.track(snapshots.mkdir(creatingPrefix+r.Name, 0o700))
		}

		if err != nil {
			return err
		}
	}

	err := s.opts.Quiesce(ctx, func() error {
		for i := range wanted {
			if err := s.opts.Tools.Snapshot(ctx, from[i].File, to[i].File, dataDir); err != nil {
				return err
			}
		}

		return nil
	})
	if err != nil {
		return err
	}

	for i, r := range wanted {
		attr, err := encode(r)
		if err == nil {
			err = to[i].setXattr(snapshotAttr, attr)
		}

		if err != nil {
			return err
		}
	}

	return nil
}

// DeleteSnapshot permanently removes the snapshot with the given name and ID. Volumes created from it are not
// affected. It returns ErrNotFound if the snapshot does not exist.
func (s *Store) DeleteSnapshot(ctx context.Context, name, id string) error {
	op := fmt.Sprintf("delete snapshot %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return classify(op, err)
	}

	_, err := mutate(ctx, s, op, func(_ context.Context, t *tree) (struct{}, error) {
		snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
		if err != nil {
			return struct{}{}, err
		}

		r, _, err := t.loadSnapshot(snapshots, name)
		if err != nil {
			return struct{}{}, err
		}

		if r.ID != id {
			return struct{}{}, failf(ErrNotFound, "snapshot %s now has a different ID", name)
		}

		if r.Group != (Group{}) {
			return struct{}{}, failf(ErrPrecondition, "the snapshot belongs to group %s: delete the group instead", r.Group.Name)
		}

		if err := s.discard(t, snapshots, name); err != nil {
			return struct{}{}, err
		}

		s.opts.Emit(events.VolumeSnapshotDeleted, fmt.Sprintf("snapshot %s of volume %s was deleted", name, r.Volume))

		return struct{}{}, nil
	})

	return err
}

// ListSnapshots returns all snapshots sorted by name.
func (s *Store) ListSnapshots(ctx context.Context) ([]Snapshot, error) {
	all, err := readSubdirectory(ctx, s, "list snapshots", snapshotDir, func(_ context.Context, _ *tree, snapshots dir, names iter.Seq[string]) ([]snapshotRecord, error) {
		return loadSnapshots(snapshots, names)
	})

	// Hide incomplete groups: their creation was never acknowledged.
	members := countMembers(all)
	all = slices.DeleteFunc(all, func(r snapshotRecord) bool { return members[r.Group] < r.Group.Members })

	var out []Snapshot
	for _, r := range all {
		out = append(out, r.snapshot())
	}

	return out, err
}

// snapshotRecords returns the records of all snapshots sorted by name.
func snapshotRecords(snapshots dir) ([]snapshotRecord, error) {
	names, err := snapshots.names(0)
	if err != nil {
		return nil, err
	}

	slices.Sort(names)

	return loadSnapshots(snapshots, slices.Values(names))
}

// loadSnapshots returns the records of the snapshots among names.
func loadSnapshots(snapshots dir, names iter.Seq[string]) ([]snapshotRecord, error) {
	var out []snapshotRecord

	for name := range names {
		if strings.HasPrefix(name, ".") || CheckName(name) != nil {
			continue
		}

		r, top, err := loadSnapshot(snapshots, name)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrPrecondition) {
			continue // removed concurrently, or not a snapshot
		}

		if err != nil {
			return nil, err
		}

		_ = top.Close()

		out = append(out, r)
	}

	return out, nil
}

// openSource opens the parent of a source's data directory and returns the source's limits.
func (s *Store) openSource(_ context.Context, t *tree, openSource Source) (dir, Quota, error) {
	if openSource.Snapshot != "" {
		snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
		if err != nil {
			return dir{}, Quota{}, err
		}

		r, top, err := t.loadSnapshot(snapshots, openSource.Snapshot)
		if err == nil && r.ID != openSource.ID {
			err = failf(ErrNotFound, "snapshot %s now has a different ID", openSource.Snapshot)
		}

		return top, Quota{Limit: r.Size, InodeLimit: r.InodeLimit}, err
	}

	r, err := t.load(t.volumes, openSource.Volume, openSource.Volume)
	if err == nil && r.ID != openSource.ID {
		err = failf(ErrNotFound, "volume %s now has a different ID", openSource.Volume)
	}

	if err != nil {
		return dir{}, Quota{}, err
	}

	top, err := t.track(t.volumes.sub(openSource.Volume))

	return top, Quota{Limit: r.Size, InodeLimit: r.InodeLimit}, err
}

// loadSnapshot reads a snapshot's record and opens its directory, which is
// closed with the tree.
func (t *tree) loadSnapshot(snapshots dir, name string) (snapshotRecord, dir, error) {
	r, top, err := loadSnapshot(snapshots, name)
	if err != nil {
		return r, dir{}, err
	}

	top, err = t.track(top, nil)

	return r, top, err
}

func loadSnapshot(snapshots dir, name string) (snapshotRecord, dir, error) {
	if err := CheckName(name); err != nil {
		return snapshotRecord{}, dir{}, err
	}

	top, err := snapshots.sub(name)
	if isNotExist(err) {
		return snapshotRecord{}, dir{}, failf(ErrNotFound, "snapshot %s does not exist", name)
	}

	if err != nil {
		return snapshotRecord{}, dir{}, classify("open /"+volumesDir+"/"+snapshotDir+"/"+name, err)
	}

	r, err := readSnapshot(top, name)
	if err != nil {
		return snapshotRecord{}, dir{}, errors.Join(err, top.Close())
	}

	return r, top, nil
}

func readSnapshot(top dir, name string) (snapshotRecord, error) {
	attr, err := top.getXattr(snapshotAttr)
	if err != nil {
		return snapshotRecord{}, err
	}

	if attr == nil {
		return snapshotRecord{}, failf(ErrPrecondition, "snapshot %s has no record: find out where its directory came from and move it away", name)
	}

	var r snapshotRecord

	if err := decode(attr, &r); err != nil {
		return snapshotRecord{}, err
	}

	if r.Version != recordVersion || r.Name != name || r.ID == "" {
		return snapshotRecord{}, failf(ErrPrecondition, "the record of snapshot %s has an unsupported version or belongs to another snapshot", name)
	}

	return r, nil
}
