// Package moosefs builds Antler's mfsmaster, mfschunkserver and mfsmount: Debian's source package, with the patches in
// patches and the C files in src. docs/develop/moosefs.md describes how to change them.
//
// The host's compiler builds against the headers and libraries of the image's Debian release, so the programs run in the
// image and the extension, and on the host through Loader. The same compiler and Debian packages yield the same bytes.
package moosefs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// Build compiles the programs for arch (a GOARCH value) unless they are cached. It returns a directory below cache that
// holds them at the paths Master, Chunkserver and Mount.
func Build(ctx context.Context, cache, arch string) (string, error) {
	return build(ctx, cache, arch, changes, releaseProfile(arch), func(c compiler, root string) error {
		for _, p := range programs {
			if err := c.build(ctx, p, root); err != nil {
				return err
			}
		}
		return nil
	})
}

// BuildSanitized is like Build, but compiles Master and the C unit tests (see UnitTestDir) for the host, with ASan and
// UBSan.
func BuildSanitized(ctx context.Context, cache string) (string, error) {
	return buildSanitized(ctx, cache, changes)
}

func buildSanitized(ctx context.Context, cache string, from fs.FS) (string, error) {
	return build(ctx, cache, runtime.GOARCH, from, sanitizedProfile(), func(c compiler, root string) error {
		for _, p := range programs {
			if err := c.buildUnitTests(ctx, p, p.own, root); err != nil {
				return err
			}
		}
		master := programs[0]
		return errors.Join(c.buildUnitTests(ctx, master, "common", root), c.build(ctx, master, root))
	})
}

// recipe is part of the key of cached programs. Change it when this package changes its output in a way that the flags
// and the list of programs do not show.
const recipe = "1"

// build returns the cached directory that fill populates from the source with the given changes.
func build(ctx context.Context, cache, arch string, from fs.FS, flags profile, fill func(c compiler, root string) error) (string, error) {
	tools, err := newToolchain(ctx, cache, arch)
	if err != nil {
		return "", fmt.Errorf("build MooseFS: %w", err)
	}
	// A release collects the archive from the cache, even if the programs need no rebuild.
	if _, err := download(ctx, cache); err != nil {
		return "", err
	}
	config, err := tools.configure(ctx, cache)
	if err != nil {
		return "", fmt.Errorf("configure MooseFS for %s: %w", arch, err)
	}
	content, err := digestFS(from)
	if err != nil {
		return "", err
	}
	objects, err := cached(cache, "objects", func(string) error { return nil })
	if err != nil {
		return "", err
	}
	parts := []any{recipe, filepath.Base(config), content, flags}
	for _, p := range programs {
		parts = append(parts, p, p.preprocessorFlags())
	}
	root, err := cached(cache, "programs-"+arch+"-"+digest(parts...), func(root string) error {
		c := compiler{toolchain: tools, profile: flags, tree: filepath.Join(root, "tree"), config: config, objects: objects}
		if err := unpack(ctx, cache, c.tree); err != nil {
			return err
		}
		if err := applyChanges(ctx, from, c.tree); err != nil {
			return err
		}
		if err := fill(c, root); err != nil {
			return err
		}
		return os.RemoveAll(c.tree)
	})
	if err != nil {
		return "", fmt.Errorf("build MooseFS for %s: %w", arch, err)
	}
	return root, nil
}
