package volume

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"strings"
)

// Get returns the named volume.
func (s *Store) Get(ctx context.Context, name string) (Volume, error) {
	op := fmt.Sprintf("get volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Volume{}, classify(op, err)
	}

	return withTree(ctx, s, op, func(ctx context.Context, t *tree) (Volume, error) {
		r, err := t.load(t.volumes, name, name)
		if err != nil {
			return Volume{}, err
		}

		return s.withUsage(ctx, t, r)
	})
}

// List returns all volumes sorted by name. It skips entries that are not volumes, such as links and directories
// without a record; Get reports what is wrong with them.
func (s *Store) List(ctx context.Context) ([]Volume, error) {
	return readInBatches(ctx, s, "list volumes", func(t *tree) ([]string, error) { return t.volumes.names(0) }, s.list)
}

// list returns the volumes among names. It fetches their usage with a single Tools.Quotas call.
func (s *Store) list(ctx context.Context, t *tree, names iter.Seq[string]) ([]Volume, error) {
	var (
		records []record
		dirs    []*os.File
	)

	defer func() {
		for _, d := range dirs {
			_ = d.Close()
		}
	}()

	for name := range names {
		if strings.HasPrefix(name, ".") || CheckName(name) != nil {
			continue
		}

		r, data, err := loadWithData(t.volumes, name, name)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrPrecondition) {
			continue // removed concurrently, or not a volume
		}

		if err != nil {
			return nil, err
		}

		records, dirs = append(records, r), append(dirs, data.File)
	}

	if len(dirs) == 0 {
		return nil, nil
	}

	quotas, err := s.opts.Tools.Quotas(ctx, dirs)
	if err != nil {
		return nil, err
	}

	out := make([]Volume, len(records))
	for i, r := range records {
		out[i] = r.volume(quotas[i])
	}

	return out, nil
}

// withUsage returns the volume for r, including its current usage.
func (s *Store) withUsage(ctx context.Context, t *tree, r record) (Volume, error) {
	_, data, err := loadWithData(t.volumes, r.Name, r.Name)
	if err != nil {
		return Volume{}, err
	}

	defer data.Close()

	quotas, err := s.opts.Tools.Quotas(ctx, []*os.File{data.File})
	if err != nil {
		return Volume{}, err
	}

	return r.volume(quotas[0]), nil
}

// load reads the record of the named volume from the directory parent/entry. entry differs from name only in the
// archive.
func (t *tree) load(parent dir, entry, name string) (record, error) {
	r, data, err := loadWithData(parent, entry, name)
	if err != nil {
		return record{}, err
	}

	return r, data.Close()
}

// loadWithData is like load, and also opens the volume's data directory.
func loadWithData(parent dir, entry, name string) (record, dir, error) {
	top, err := parent.sub(entry)
	if isNotExist(err) {
		return record{}, dir{}, failf(ErrNotFound, "volume %s does not exist: run \"antlerctl volume list\", with --archived to include deleted volumes", name)
	}

	if err != nil {
		return record{}, dir{}, classify("open /"+volumesDir+"/"+entry, err)
	}

	defer top.Close()

	attr, err := top.getXattr(volumeAttr)
	if err != nil {
		return record{}, dir{}, err
	}

	if attr == nil {
		return record{}, dir{}, failf(ErrPrecondition, "/%s/%s is not a volume, it has no volume record: find out where it came from and move it away", volumesDir, entry)
	}

	r, err := parseRecord(attr)
	if err != nil {
		return record{}, dir{}, fmt.Errorf("/%s/%s: %w", volumesDir, entry, err)
	}

	if r.Name != name {
		return record{}, dir{}, failf(ErrPrecondition, "/%s/%s has the record of volume %s: it was renamed or copied manually", volumesDir, entry, r.Name)
	}

	data, err := top.sub(dataDir)
	if isNotExist(err) && r.Adopted != "" {
		return record{}, dir{}, failf(ErrPrecondition, "volume %s has no %q directory, probably because its adoption was interrupted before %q was moved: repeat the adoption", name, dataDir, r.Adopted)
	}

	if err != nil {
		return record{}, dir{}, failf(ErrPrecondition, "volume %s has no usable %q directory: %w", name, dataDir, err)
	}

	return r, data, nil
}
