package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"antler/api/events"
)

// CreateExport stores an export, which mfsmaster applies at once. Repeating it with the same spec returns the existing
// export; with a different spec it returns ErrExists.
func (s *Store) CreateExport(ctx context.Context, spec ExportSpec, operator string) (Export, error) {
	op := fmt.Sprintf("create export %.*q", MaxName, spec.Name)

	want, err := spec.toExport()
	if err != nil {
		return Export{}, classify(op, err)
	}

	return mutate(ctx, s, op, func(_ context.Context, t *tree) (Export, error) {
		all, err := t.exports()
		if err != nil {
			return Export{}, err
		}

		want.volumeID, err = t.exportTarget(want)
		if err != nil {
			return Export{}, err
		}

		i := slices.IndexFunc(all, func(e Export) bool { return e.Name == want.Name })
		if i < 0 {
			return s.addExport(t, all, want, operator)
		}

		if differences := all[i].differences(want); len(differences) > 0 {
			return Export{}, failf(ErrExists, "it exists with other settings (%s)", strings.Join(differences, ", "))
		}

		return all[i], nil
	})
}

// addExport stores an export whose name is free.
func (s *Store) addExport(t *tree, all []Export, e Export, operator string) (Export, error) {
	if len(all) >= maxExports {
		return Export{}, failf(ErrPrecondition, "the cluster has the maximum of %d exports: delete one first", maxExports)
	}

	// A client names no export, so only the password tells two exports of a directory apart.
	if i := slices.IndexFunc(all, func(other Export) bool { return other.digest == e.digest }); i >= 0 {
		return Export{}, failf(ErrInvalid, "export %s has the same password: choose another", all[i].Name)
	}

	for e.ID == 0 || slices.ContainsFunc(all, func(other Export) bool { return other.ID == e.ID }) {
		e.ID = crc32.ChecksumIEEE([]byte(s.opts.NewID()))
	}

	e.Created = s.opts.Now().UTC().Truncate(time.Second)

	if err := s.checkFence(); err != nil {
		return Export{}, err
	}

	if err := t.volumes.setXattr(e.attr(), e.encode()); err != nil {
		return Export{}, err
	}

	s.opts.Emit(events.VolumeExported, fmt.Sprintf("%s created export %s of %q (%s) for %s", operator, e.Name, e.Path, e.access(), strings.Join(e.Networks, ", ")))

	return e, nil
}

// ListExports returns the exports, sorted by name.
func (s *Store) ListExports(ctx context.Context) ([]Export, error) {
	return withTree(ctx, s, "list exports", func(_ context.Context, t *tree) ([]Export, error) {
		all, err := t.exports()
		if err != nil {
			return nil, err
		}

		for i, e := range all {
			id, err := t.exportTarget(e)
			if err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrPrecondition) {
				return nil, err
			}

			all[i].Missing = err != nil || id != e.volumeID
		}

		return all, nil
	})
}

// DeleteExport removes an export that ListExports returned, and mfsmaster then ends its sessions. It is idempotent.
func (s *Store) DeleteExport(ctx context.Context, e Export, operator string) error {
	_, err := mutate(ctx, s, "delete export "+e.Name, func(_ context.Context, t *tree) (struct{}, error) {
		err := t.volumes.do("removexattr", e.attr(), func() error { return unix.Fremovexattr(int(t.volumes.Fd()), e.attr()) })
		if err == nil {
			s.opts.Emit(events.VolumeUnexported, fmt.Sprintf("%s deleted export %s of %q", operator, e.Name, e.Path))
		}

		return struct{}{}, err
	})
	if errors.Is(err, unix.ENODATA) {
		return nil
	}

	return err
}

// checkUnexported returns ErrInUse if any export is affected. mfsmaster ends the sessions of an export whose directory
// has moved, and their unflushed writes are lost.
func (t *tree) checkUnexported(affected func(Export) bool) error {
	all, err := t.exports()
	if err != nil {
		return err
	}

	var names []string

	for _, e := range all {
		if affected(e) {
			names = append(names, e.Name)
		}
	}

	if len(names) == 0 {
		return nil
	}

	return failf(ErrInUse, "it is exported as %s: unmount it on the clients, and run \"antlerctl export delete\" first", strings.Join(names, ", "))
}

// exportTarget checks that the export's directory exists, and returns the ID of its volume, if any.
func (t *tree) exportTarget(e Export) (string, error) {
	if e.Volume != "" {
		r, err := t.load(t.volumes, e.Volume, e.Volume)

		return r.ID, err
	}

	components, err := parsePath(e.Path)
	if err == nil {
		_, _, err = t.walk(components)
	}

	return "", classify("open the directory", err)
}

// exports reads the records, sorted by name.
func (t *tree) exports() ([]Export, error) {
	// Linux limits the list to 64 KiB (XATTR_LIST_MAX).
	names, size := make([]byte, 64<<10), 0

	err := t.volumes.do("listxattr", ".", func() (err error) {
		size, err = unix.Flistxattr(int(t.volumes.Fd()), names)

		return err
	})
	if err != nil {
		return nil, err
	}

	var all []Export

	for name := range strings.SplitSeq(string(names[:size]), "\x00") {
		var id uint32

		if _, err := fmt.Sscanf(name, exportAttr, &id); err != nil {
			continue
		}

		raw, err := t.volumes.getXattr(name)
		if err != nil {
			return nil, err
		}

		if raw == nil {
			continue // deleted meanwhile
		}

		e, err := parseExport(id, raw)
		if err != nil {
			return nil, err
		}

		all = append(all, e)
	}

	slices.SortFunc(all, func(a, b Export) int { return cmp.Compare(a.Name, b.Name) })

	return all, nil
}
