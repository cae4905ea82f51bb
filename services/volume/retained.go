package volume

import (
	"context"
	"os"
)

// Retained is the data that counts against no volume's quota. Sizes are sums of file lengths in bytes.
type Retained struct {
	Trash Amount
	// Snapshots includes the data that snapshots share with volumes and with each other. Purging is being removed.
	Archive, Snapshots, Purging uint64
	// Held is in removed files that a mount still reports as open; see PurgeTrash.
	Held uint64
}

// Retained reads the master's totals. Its cost depends on neither the number of volumes nor that of files.
func (s *Store) Retained(ctx context.Context) (Retained, error) {
	return withTree(ctx, s, "measure retained data", func(ctx context.Context, t *tree) (Retained, error) {
		quotas, err := s.usageOf(ctx, t, [][]string{{archiveDir}, {snapshotDir}, {purgeDir}})
		if err != nil {
			return Retained{}, err
		}

		trash, held, err := s.opts.Master.TrashTotal(ctx)

		return Retained{Trash: trash, Held: held, Archive: quotas[0].Used, Snapshots: quotas[1].Used, Purging: quotas[2].Used}, err
	})
}

// usageOf returns the usage of directories below /volumes, with one Tools.Quotas call. A missing directory is empty.
func (s *Store) usageOf(ctx context.Context, t *tree, paths [][]string) ([]Quota, error) {
	var (
		dirs    []*os.File
		indexes []int
	)

	for i, components := range paths {
		d, err := t.descend(components)
		if isNotExist(err) {
			continue
		}

		if err != nil {
			return nil, err
		}

		dirs, indexes = append(dirs, d.File), append(indexes, i)
	}

	out := make([]Quota, len(paths))
	if len(dirs) == 0 {
		return out, nil
	}

	quotas, err := s.opts.Tools.Quotas(ctx, dirs)
	for i, quota := range quotas {
		out[indexes[i]] = quota
	}

	return out, err
}

// descend opens a directory below /volumes.
func (t *tree) descend(components []string) (d dir, err error) {
	d = t.volumes

	for i := 0; i < len(components) && err == nil; i++ {
		d, err = t.track(d.sub(components[i]))
	}

	return d, err
}
