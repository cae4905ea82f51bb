package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// OpenDirectory opens a directory that is not a volume, given its path from the MooseFS root. It verifies the mount as
// OpenData does. The caller must close the file.
func (s *Store) OpenDirectory(ctx context.Context, path string) (*os.File, error) {
	return inDirectory(ctx, s, "open", path, func(ctx context.Context, d dir) (*os.File, error) {
		// The caller needs its own descriptor, because d is closed with the tree.
		own, err := d.reopen()
		if err != nil {
			return nil, err
		}

		// After a timeout the caller is gone and would never close the file.
		if err := ctx.Err(); err != nil {
			return nil, errors.Join(err, own.Close())
		}

		return own.File, nil
	})
}

// DirectoryQuota returns the quota of a directory that is not a volume. See OpenDirectory.
func (s *Store) DirectoryQuota(ctx context.Context, path string) (Quota, error) {
	return inDirectory(ctx, s, "get quota of", path, func(ctx context.Context, d dir) (Quota, error) {
		quotas, err := s.opts.Tools.Quotas(ctx, []*os.File{d.File})
		if err != nil {
			return Quota{}, err
		}

		return quotas[0], nil
	})
}

// inDirectory opens the directory at path and runs f on it.
func inDirectory[T any](ctx context.Context, s *Store, verb, path string, f func(context.Context, dir) (T, error)) (T, error) {
	op := fmt.Sprintf("%s directory %.200q", verb, path)

	components, err := parsePath(path)
	if err != nil {
		var zero T

		return zero, classify(op, err)
	}

	return withTree(ctx, s, op, func(ctx context.Context, t *tree) (T, error) {
		_, found, err := t.walk(components)
		if err != nil {
			var zero T

			return zero, err
		}

		return f(ctx, found)
	})
}

// Linux's limits on the length of a path and of one component.
const (
	maxPath      = 4095
	maxComponent = 255
)

// parsePath splits a path from the MooseFS root into components. It rejects paths that are not absolute and canonical,
// the root itself, and /volumes with everything below it.
func parsePath(path string) ([]string, error) {
	rest, absolute := strings.CutPrefix(path, "/")

	switch {
	case !absolute || len(path) > maxPath:
		return nil, failf(ErrInvalid, "path %.200q must begin with / (the MooseFS root) and be at most %d bytes long", path, maxPath)
	case rest == "":
		return nil, failf(ErrInvalid, "the MooseFS root contains all volumes: specify a subdirectory")
	}

	components := strings.Split(rest, "/")

	for _, component := range components {
		if checkComponent(component) != nil || len(component) > maxComponent {
			return nil, failf(ErrInvalid, "path %.200q has the invalid component %.50q: use a canonical path without \"..\" or a trailing slash", path, component)
		}
	}

	if components[0] == volumesDir {
		return nil, failf(ErrInvalid, "path %.200q is reserved for volumes: specify another directory", path)
	}

	return components, nil
}

// walk opens a path one component at a time, and returns the last directory and its parent.
func (t *tree) walk(components []string) (parent, last dir, err error) {
	last = t.mount

	for i, component := range components {
		parent = last

		last, err = t.track(parent.sub(component))
		if isNotExist(err) {
			return parent, last, failf(ErrNotFound, "directory /%s does not exist in MooseFS: the path is relative to the MooseFS root, not to a node's root", strings.Join(components[:i+1], "/"))
		}

		if err != nil {
			return parent, last, err
		}
	}

	return parent, last, nil
}
