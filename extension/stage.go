package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"antler/image/libraries"
	"antler/image/skeleton"
)

// stage assembles the image's contents in a directory that holds only manifest.yaml and rootfs/.
type stage struct {
	// from is the tree of Debian packages, and to is the staging directory.
	from, to string
	arch     string
}

// service returns the service container's root in the staging directory.
func (s stage) service() string { return filepath.Join(s.to, "rootfs", serviceRoot) }

// Paths at which Talos looks for a service named antler.
const (
	extension   = "antler"
	serviceRoot = "usr/local/lib/containers/" + extension
	serviceSpec = "usr/local/etc/containers/" + extension + ".yaml"
	// The udev rules apply to the host.
	udevRules = "usr/lib/udev/rules.d/61-" + extension + "-drbd.rules"
)

// addPrograms copies the programs and the libraries that they need.
func (s stage) addPrograms() error {
	found, err := s.match(programs)
	if err != nil {
		return err
	}
	needed, err := (libraries.Tree{Root: s.from, Arch: s.arch}).Needed(found)
	if err != nil {
		return err
	}
	return s.copyPaths(append(found, needed...))
}

// addFiles copies the data files.
func (s stage) addFiles() error {
	found, err := s.match(files)
	if err != nil {
		return err
	}
	return s.copyPaths(found)
}

// match expands the patterns to paths relative to the Debian root.
func (s stage) match(patterns []string) ([]string, error) {
	var out []string
	for _, pattern := range patterns {
		matches, err := filepath.Glob(filepath.Join(s.from, pattern))
		if err != nil {
			return nil, fmt.Errorf("expand %s: %w", pattern, err)
		}
		if len(matches) == 0 {
			return nil, fmt.Errorf("no package provides /%s: update contents.go", pattern)
		}
		for _, match := range matches {
			path, err := filepath.Rel(s.from, match)
			if err != nil {
				return nil, err
			}
			if !slices.Contains(excluded, path) {
				out = append(out, path)
			}
		}
	}
	return out, nil
}

// copyPaths copies files from the Debian root. It preserves symbolic links and also copies their targets.
func (s stage) copyPaths(paths []string) error {
	for len(paths) > 0 {
		path := paths[0]
		paths = paths[1:]
		info, err := os.Lstat(filepath.Join(s.from, path))
		if err != nil {
			return err
		}
		if info.IsDir() {
			continue
		}
		if info.Mode().Type() != fs.ModeSymlink {
			if err := s.copy(path, info); err != nil {
				return err
			}
			continue
		}
		next, err := s.copyLink(path)
		if err != nil {
			return err
		}
		paths = append(paths, next)
	}
	return nil
}

func (s stage) copy(path string, info fs.FileInfo) error {
	data, err := os.ReadFile(filepath.Join(s.from, path))
	if err != nil {
		return err
	}
	// Normalize the mode, which drops setuid bits and Debian's unusual modes.
	mode := fs.FileMode(0o644)
	if info.Mode().Perm()&0o100 != 0 {
		mode = 0o755
	}
	return put(filepath.Join(s.service(), path), data, mode)
}

// copyLink recreates a symbolic link and returns the path of its target.
func (s stage) copyLink(path string) (string, error) {
	target, err := os.Readlink(filepath.Join(s.from, path))
	if err != nil {
		return "", err
	}
	if err := link(filepath.Join(s.service(), path), target); err != nil {
		return "", err
	}
	if filepath.IsAbs(target) {
		return filepath.Clean(target[1:]), nil
	}
	return filepath.Join(filepath.Dir(path), target), nil
}

// addSkeleton creates the entries that no package provides: mount points, links and the root directory of the MooseFS
// containers.
func (s stage) addSkeleton() error {
	inner := filepath.Join(s.service(), skeleton.Path)
	for _, list := range []struct {
		root  string
		dirs  []string
		links map[string]string
	}{
		{s.service(), dirs, links(s.arch)},
		{inner, skeleton.Dirs(), skeleton.Links(s.arch)},
	} {
		for _, dir := range list.dirs {
			if err := os.MkdirAll(filepath.Join(list.root, dir), 0o755); err != nil {
				return err
			}
		}
		for name, target := range list.links {
			if err := link(filepath.Join(list.root, name), target); err != nil {
				return err
			}
		}
	}
	return nil
}

func put(path string, data []byte, mode fs.FileMode) error {
	return errors.Join(
		os.MkdirAll(filepath.Dir(path), 0o755),
		os.WriteFile(path, data, mode),
		// Set the mode regardless of the umask.
		os.Chmod(path, mode),
	)
}

func link(path, target string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	have, err := os.Readlink(path)
	if err == nil && have == target {
		return nil
	}
	return os.Symlink(target, path)
}

// walk calls each for every entry below root in path order, so that the same tree always yields the same image.
func walk(root string, each func(path string, info fs.FileInfo) error) error {
	var paths []string
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err == nil && path != root {
			paths = append(paths, path)
		}
		return err
	})
	if err != nil {
		return err
	}
	slices.Sort(paths)
	for _, path := range paths {
		info, err := os.Lstat(path)
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		if err := each(rel, info); err != nil {
			return err
		}
	}
	return nil
}
