package volume

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// OpenData opens the data directory of the volume with the given name and ID. It first verifies that the mount is this
// cluster's MooseFS, that a master responds and that the record matches. The caller must close the file.
func (s *Store) OpenData(ctx context.Context, name, id string) (*os.File, error) {
	op := fmt.Sprintf("open volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return nil, classify(op, err)
	}

	return withTree(ctx, s, op, func(ctx context.Context, t *tree) (*os.File, error) {
		r, data, err := loadWithData(t.volumes, name, name)
		if err != nil {
			return nil, err
		}

		if r.ID != id {
			err = failf(ErrNotFound, "volume %s now has a different ID", name)
		}

		// After a timeout the caller is gone and would never close the file.
		if err := errors.Join(err, ctx.Err()); err != nil {
			_ = data.Close()

			return nil, err
		}

		return data.File, nil
	})
}

// Quota returns the quota of the volume with the given name and ID, as reported by the master. A client mount may
// cache the volume's record for 30 s (mfsxattrcacheto), so the size in the record can be stale.
func (s *Store) Quota(ctx context.Context, name, id string) (Quota, error) {
	op := fmt.Sprintf("get quota of volume %.*s", MaxName, name)

	if err := CheckName(name); err != nil {
		return Quota{}, classify(op, err)
	}

	return withTree(ctx, s, op, func(ctx context.Context, t *tree) (Quota, error) {
		r, data, err := loadWithData(t.volumes, name, name)
		if err != nil {
			return Quota{}, err
		}
		defer data.Close()

		if r.ID != id {
			return Quota{}, failf(ErrNotFound, "volume %s now has a different ID", name)
		}

		quotas, err := s.opts.Tools.Quotas(ctx, []*os.File{data.File})
		if err != nil {
			return Quota{}, err
		}

		return quotas[0], nil
	})
}

// Capacity returns the raw free space of all chunkservers in bytes, not divided by the number of copies.
func (s *Store) Capacity(ctx context.Context) (uint64, error) {
	return withTree(ctx, s, "get free space", func(_ context.Context, t *tree) (uint64, error) {
		var fs unix.Statfs_t

		if err := ignoringEINTR(func() error { return unix.Fstatfs(int(t.mount.Fd()), &fs) }); err != nil {
			return 0, err
		}

		return fs.Bavail * uint64(fs.Bsize), nil
	})
}
