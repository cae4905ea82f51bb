package volume

import (
	"context"
	"iter"
	"slices"
)

// batchSize is the largest number of entries in a batch. A batch of volumes keeps a directory open for each.
const batchSize = 64

// readInBatches reads the entries of a directory in name order, in several calls that each have their own timeout, so
// that a listing works for any number of entries and on a slow node. list returns the directory's names. read must
// consume its whole batch, which ends after batchSize entries or a third of the timeout.
func readInBatches[T any](ctx context.Context, s *Store, op string,
	list func(*tree) ([]string, error), read func(context.Context, *tree, iter.Seq[string]) ([]T, error),
) ([]T, error) {
	names, err := withTree(ctx, s, op, func(_ context.Context, t *tree) ([]string, error) { return list(t) })
	if err != nil {
		return nil, err
	}

	slices.Sort(names)

	var all []T

	for len(names) > 0 {
		batch, taken := names[:min(batchSize, len(names))], 0

		found, err := withTree(ctx, s, op, func(ctx context.Context, t *tree) ([]T, error) {
			end := s.opts.Now().Add(s.opts.Timeout / 3)

			return read(ctx, t, func(yield func(string) bool) {
				for _, name := range batch {
					if taken++; !yield(name) || s.opts.Now().After(end) {
						return
					}
				}
			})
		})
		if err != nil {
			return nil, err
		}

		all, names = append(all, found...), names[taken:]
	}

	return all, nil
}

// readSubdirectory is readInBatches for a subdirectory of the volumes' directory. One that does not exist is empty.
func readSubdirectory[T any](ctx context.Context, s *Store, op, name string, read func(context.Context, *tree, dir, iter.Seq[string]) ([]T, error)) ([]T, error) {
	list := func(t *tree) ([]string, error) { return t.entries(name) }

	return readInBatches(ctx, s, op, list, func(ctx context.Context, t *tree, batch iter.Seq[string]) ([]T, error) {
		parent, err := t.track(t.volumes.sub(name))
		if err != nil {
			return nil, err
		}

		return read(ctx, t, parent, batch)
	})
}

// entries returns the sorted names in a subdirectory of the volumes' directory. One that does not exist is empty.
func (t *tree) entries(name string) ([]string, error) {
	parent, err := t.volumes.sub(name)
	if isNotExist(err) {
		return nil, nil
	}

	if err != nil {
		return nil, err
	}
	defer parent.Close()

	names, err := parent.names(0)
	slices.Sort(names)

	return names, err
}
