package moosefs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

// profile is a set of compiler flags.
type profile struct {
	// upstream applies to MooseFS's files, own to Antler's, and link to the linker.
	upstream, own, link []string
}

// MooseFS relies on -fwrapv. Its files compile with warnings, so only those that reveal a wrong call in a patch are
// errors.
var (
	upstreamFlags = []string{
		"-std=c11", "-fwrapv", "-Werror=implicit-function-declaration", "-Werror=incompatible-pointer-types", "-Werror=int-conversion",
	}
	ownFlags = []string{"-std=gnu11", "-Wall", "-Wextra", "-Werror"}
)

// releaseProfile has the optimization and hardening of Debian's build.
func releaseProfile(arch string) profile {
	flags := []string{
		"-O2", "-fPIE", "-fstack-protector-strong", "-fstack-clash-protection", architectures[arch].protection,
		"-U_FORTIFY_SOURCE", "-D_FORTIFY_SOURCE=2",
	}
	return profile{
		upstream: slices.Concat(flags, upstreamFlags),
		own:      slices.Concat(flags, ownFlags, []string{"-fwrapv"}),
		link:     []string{"-pie", "-Wl,-z,relro,-z,now"},
	}
}

// sanitizedProfile checks all files with ASan, and Antler's also with UBSan. It does not optimize, which compiles several
// times faster. The programs are not position-independent, because GCC 12's ASan crashes at random with those on kernels
// that randomize 32 address bits.
func sanitizedProfile() profile {
	flags := []string{"-g1", "-fno-pie", "-ffunction-sections", "-fdata-sections", "-fsanitize=address"}
	return profile{
		upstream: slices.Concat(flags, upstreamFlags),
		own:      slices.Concat(flags, ownFlags, []string{"-fsanitize=undefined", "-fno-sanitize-recover=all"}),
		link:     []string{"-no-pie", "-fsanitize=address,undefined", "-static-libasan", "-static-libubsan", "-Wl,--gc-sections"},
	}
}

// compiler compiles and links the files of one patched source tree.
type compiler struct {
	toolchain
	profile
	// config is the directory of config.h, and objects that of the object cache.
	tree, config, objects string
}

// compileAll compiles files with the flags of p, on all CPUs, and returns the objects in the same order.
func (c compiler) compileAll(ctx context.Context, p program, files []string) ([]string, error) {
	objects := make([]string, len(files))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, file := range files {
		group.Go(func() (err error) {
			if objects[i], err = c.compile(ctx, p, file); err != nil {
				return fmt.Errorf("compile %s for %s: %w", file, p.name(), err)
			}
			return nil
		})
	}
	return objects, group.Wait()
}

// compile returns the object of one file. Objects are cached by their preprocessed source, so a change recompiles only
// the files that it affects, and programs share the objects that their definitions do not affect.
func (c compiler) compile(ctx context.Context, p program, file string) (string, error) {
	flags := c.upstream
	if strings.HasPrefix(file, ownDir+"/") {
		flags = c.own
	}
	args := slices.Concat(flags, c.includeFlags(), p.preprocessorFlags(), []string{"-I" + c.config, "-pipe", file})
	source, err := output(command(ctx, c.tree, c.compiler(), append(args, "-E", "-fno-working-directory")...))
	if err != nil {
		return "", err
	}
	object := filepath.Join(c.objects, digest(c.id, flags, source)+".o")
	if _, err := os.Stat(object); err == nil {
		return object, nil
	}
	// The tree is private to this build and on the cache's file system, so the rename is atomic.
	partial := filepath.Join(c.tree, file+".o")
	if _, err := output(command(ctx, c.tree, c.compiler(), append(args, "-c", "-o", partial)...)); err != nil {
		return "", err
	}
	return object, os.Rename(partial, object)
}

// linkTo links objects and archives with the libraries of p.
func (c compiler) linkTo(ctx context.Context, out string, p program, inputs []string) error {
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return err
	}
	args := slices.Concat(c.link, c.libraryFlags(), []string{"-pthread", "-Wl,--as-needed", "-o", out}, inputs, p.libraries)
	if _, err := output(command(ctx, c.tree, c.compiler(), args...)); err != nil {
		return fmt.Errorf("link %s: %w", filepath.Base(out), err)
	}
	return nil
}

// build writes the program below the directory root.
func (c compiler) build(ctx context.Context, p program, root string) error {
	files, err := p.sources(os.DirFS(c.tree))
	if err != nil {
		return err
	}
	objects, err := c.compileAll(ctx, p, files)
	if err != nil {
		return err
	}
	return c.linkTo(ctx, filepath.Join(root, p.path), p, objects)
}
