// Package kernel handles the single kernel in a root file system under construction: it finds the release, prepares
// the modules and computes their load order. It runs on the build host, for any target architecture.
package kernel

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"antler/image/debian"
)

// Release returns the release of the only kernel in the tree.
func Release(root string) (string, error) {
	dirs, err := filepath.Glob(filepath.Join(root, "usr/lib/modules/*"))
	if err != nil {
		return "", err
	}
	if len(dirs) != 1 {
		return "", fmt.Errorf("expected one kernel in %s, found %d: %v", root, len(dirs), dirs)
	}
	return filepath.Base(dirs[0]), nil
}

// NormalizeLayout moves the files that newer packages install in the modules directory to their older locations: the
// kernel and its configuration to boot, and device trees to usr/lib/linux-image-RELEASE.
func NormalizeLayout(root string) error {
	release, err := Release(root)
	if err != nil {
		return err
	}
	modules := filepath.Join(root, "usr/lib/modules", release)
	if _, err := os.Stat(filepath.Join(modules, "vmlinuz")); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	trees := filepath.Join(root, "usr/lib/linux-image-"+release) // a link into the modules directory
	errs := []error{os.MkdirAll(filepath.Join(root, "boot"), 0o755), os.Remove(trees), os.Rename(filepath.Join(modules, "dtb"), trees)}
	for _, name := range []string{"vmlinuz", "config", "System.map"} {
		errs = append(errs, os.Rename(filepath.Join(modules, name), filepath.Join(root, "boot", name+"-"+release)))
	}
	return errors.Join(errs...)
}

// PrepareModules decompresses the kernel's modules and runs depmod. squashfs compresses them again, so a node needs no
// xz support to load a module, which some nodes lack.
func PrepareModules(ctx context.Context, root string) error {
	release, err := Release(root)
	if err != nil {
		return err
	}
	dir := filepath.Join(root, "usr/lib/modules", release)
	// Use a pipeline to decompress the thousands of files in two parallel jobs, and bash because sh may lack pipefail.
	if err := debian.Run(ctx, "bash", "-o", "pipefail", "-c", `find "$0" -name '*.ko.xz' -print0 | xargs -0 -r -n 64 -P 2 xz -d`, dir); err != nil {
		return fmt.Errorf("unpack modules: %w", err)
	}
	return debian.Run(ctx, "depmod", "-b", filepath.Join(root, "usr"), release)
}

// LoadOrder returns the files to load for the wanted modules, each once and after its dependencies. The paths are
// relative to modules (usr/lib/modules/RELEASE), on which PrepareModules must have run. Built-in modules are omitted.
func LoadOrder(modules string, wanted []string) ([]string, error) {
	mods, err := readDep(filepath.Join(modules, "modules.dep"))
	if err != nil {
		return nil, err
	}
	builtin, err := Builtin(modules)
	if err != nil {
		return nil, err
	}
	return order(mods, builtin, wanted)
}

// readDep reads a modules.dep file.
func readDep(path string) (map[string]moduleFile, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	mods := map[string]moduleFile{}
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		file, deps, ok := strings.Cut(lines.Text(), ":")
		if !ok {
			continue
		}
		mods[ModuleName(file)] = moduleFile{file: file, deps: strings.Fields(deps)}
	}
	return mods, lines.Err()
}

// moduleFile is a line of modules.dep: a file and its dependencies.
type moduleFile struct {
	file string
	deps []string
}

// ModuleName returns the kernel's name for a module file: a/b/virtio-rng.ko is virtio_rng.
func ModuleName(file string) string {
	name, _, _ := strings.Cut(filepath.Base(file), ".ko")
	return strings.ReplaceAll(name, "-", "_")
}

// order returns the files to load for the wanted modules, each once and after its dependencies. It skips the modules
// in builtin.
func order(mods map[string]moduleFile, builtin map[string]bool, wanted []string) ([]string, error) {
	var files []string
	seen := map[string]bool{}
	var add func(name string) error
	add = func(name string) error {
		if seen[name] || builtin[name] {
			return nil
		}
		m, ok := mods[name]
		if !ok {
			return fmt.Errorf("the kernel has no module %s", name)
		}
		seen[name] = true
		for _, dep := range m.deps {
			if err := add(ModuleName(dep)); err != nil {
				return fmt.Errorf("needed by %s: %w", name, err)
			}
		}
		files = append(files, m.file)
		return nil
	}
	for _, name := range wanted {
		if err := add(name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// Builtin returns the names of the modules that are built into the kernel.
func Builtin(modules string) (map[string]bool, error) {
	data, err := os.ReadFile(filepath.Join(modules, "modules.builtin"))
	if err != nil {
		return nil, err
	}
	builtin := map[string]bool{}
	for _, file := range strings.Fields(string(data)) {
		builtin[ModuleName(file)] = true
	}
	return builtin, nil
}
