package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"antler/api/events"
)

// Group identifies a set of snapshots that were taken at the same point in time.
type Group struct {
	Name string `json:"name"`
	// ID is a UUID that distinguishes groups that had the same name.
	ID string `json:"id"`
	// Members is the number of snapshots in the group. A group with fewer is incomplete.
	Members int `json:"members"`
}

// MaxGroupName is the maximum length of a group name in bytes. It leaves space for the members' numeric suffix.
const MaxGroupName = MaxName - len(".999")

// maxMembers limits the size of a group, because all clients are quiesced while it is taken.
const maxMembers = 100

// countMembers counts the existing snapshots of each group. Individual snapshots count toward the zero Group.
func countMembers(all []snapshotRecord) map[Group]int {
	out := map[Group]int{}
	for _, r := range all {
		out[r.Group]++
	}

	return out
}

// CreateSnapshotGroup takes a snapshot of each volume, all at the same point in time. The snapshots contain every
// write that was acknowledged to any client before the call. They also preserve write order: if they lack a write,
// they lack every write that a client issued after that one was acknowledged.
//
// It is idempotent by group name, and returns ErrExists if that name belongs to a group of other volumes. The result
// is sorted by volume name.
func (s *Store) CreateSnapshotGroup(ctx context.Context, name string, volumes []Source) ([]Snapshot, error) {
	op := fmt.Sprintf("take snapshot group %.*s", MaxName, name)

	volumes = slices.Clone(volumes)
	slices.SortFunc(volumes, func(a, b Source) int { return strings.Compare(a.Volume, b.Volume) })

	if err := checkGroup(name, volumes); err != nil {
		return nil, classify(op, err)
	}

	return mutate(ctx, s, op, func(ctx context.Context, t *tree) ([]Snapshot, error) {
		snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
		if err != nil {
			return nil, err
		}

		have, err := s.loadGroup(t, snapshots, name)
		if err != nil || len(have) > 0 {
			return have, sameVolumes(have, volumes, err)
		}

		group := Group{Name: name, ID: s.opts.NewID(), Members: len(volumes)}
		wanted := make([]snapshotRecord, len(volumes))

		for i, v := range volumes {
			member := name + "." + strconv.Itoa(i)

			if _, _, err := t.loadSnapshot(snapshots, member); !errors.Is(err, ErrNotFound) {
				return nil, cmp.Or(err, failf(ErrExists, "snapshot %s already exists: choose another name", member))
			}

			wanted[i], err = s.newSnapshotRecord(t, member, v.Volume, v.ID)
			if err != nil {
				return nil, err
			}

			wanted[i].Group = group
		}

		if err := s.takeSnapshots(ctx, t, snapshots, wanted...); err != nil {
			return nil, err
		}

		s.opts.Emit(events.VolumeSnapshotTaken, fmt.Sprintf("snapshot group %s of %d volumes was taken", name, len(volumes)))

		return snapshotsOf(wanted), nil
	})
}

func checkGroup(name string, volumes []Source) error {
	if err := CheckName(name); err != nil {
		return err
	}

	if len(name) > MaxGroupName {
		return failf(ErrInvalid, "the group name is %d bytes long: use at most %d", len(name), MaxGroupName)
	}

	if len(volumes) == 0 || len(volumes) > maxMembers {
		return failf(ErrInvalid, "the group has %d volumes: specify 1 to %d", len(volumes), maxMembers)
	}

	for i, v := range volumes {
		if err := CheckName(v.Volume); err != nil {
			return err
		}

		if i > 0 && volumes[i-1].Volume == v.Volume {
			return failf(ErrInvalid, "volume %s is listed twice", v.Volume)
		}
	}

	return nil
}

func sameVolumes(have []Snapshot, volumes []Source, err error) error {
	if err != nil {
		return err
	}

	same := func(a Snapshot, b Source) bool { return a.Volume == b.Volume && a.VolumeID == b.ID }
	if !slices.EqualFunc(have, volumes, same) {
		return failf(ErrExists, "the group already exists with different volumes: choose another name")
	}

	return nil
}

// loadGroup returns the snapshots of a group sorted by volume name. It discards an incomplete group.
func (s *Store) loadGroup(t *tree, snapshots dir, name string) ([]Snapshot, error) {
	all, err := snapshotRecords(snapshots)
	if err != nil {
		return nil, err
	}

	members := slices.DeleteFunc(all, func(r snapshotRecord) bool { return r.Group.Name != name })
	if len(members) == 0 {
		return nil, nil
	}

	if len(members) == members[0].Group.Members {
		return snapshotsOf(members), nil
	}

	return nil, s.discardAll(t, snapshots, members)
}

func snapshotsOf(records []snapshotRecord) []Snapshot {
	var out []Snapshot
	for _, r := range records {
		out = append(out, r.snapshot())
	}

	slices.SortFunc(out, func(a, b Snapshot) int { return strings.Compare(a.Volume, b.Volume) })

	return out
}

func (s *Store) discardAll(t *tree, snapshots dir, records []snapshotRecord) error {
	for _, r := range records {
		if err := s.discard(t, snapshots, r.Name); err != nil {
			return err
		}
	}

	return nil
}

// DeleteSnapshotGroup permanently removes all snapshots of the group with the given name and ID. It returns
// ErrNotFound if the group does not exist.
func (s *Store) DeleteSnapshotGroup(ctx context.Context, name, id string) error {
	op := fmt.Sprintf("delete snapshot group %.*s", MaxName, name)

	_, err := mutate(ctx, s, op, func(_ context.Context, t *tree) (struct{}, error) {
		snapshots, err := t.track(t.volumes.mkdir(snapshotDir, 0o700))
		if err != nil {
			return struct{}{}, err
		}

		all, err := snapshotRecords(snapshots)
		if err != nil {
			return struct{}{}, err
		}

		members := slices.DeleteFunc(all, func(r snapshotRecord) bool { return r.Group.Name != name || r.Group.ID != id })
		if len(members) == 0 {
			return struct{}{}, failf(ErrNotFound, "snapshot group %s does not exist", name)
		}

		if err := s.discardAll(t, snapshots, members); err != nil {
			return struct{}{}, err
		}

		s.opts.Emit(events.VolumeSnapshotDeleted, fmt.Sprintf("snapshot group %s of %d volumes was deleted", name, len(members)))

		return struct{}{}, nil
	})

	return err
}
