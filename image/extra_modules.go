package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"

	"antler/image/kernel"
)

// extraModules are the paths of out-of-tree kernel modules (*.ko) and of modprobe configuration files (*.conf).
type extraModules []string

// add adds the files in dir.
func (m *extraModules) add(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	before := len(*m)
	for _, entry := range entries {
		if ext := filepath.Ext(entry.Name()); ext == ".ko" || ext == ".conf" {
			*m = append(*m, filepath.Join(dir, entry.Name()))
		}
	}
	if len(*m) == before {
		return fmt.Errorf("%s has no *.ko or *.conf file", dir)
	}
	return nil
}

// install copies the files into root. depmod prefers a module in "updates" to the kernel's own of the same name.
func (m extraModules) install(ctx context.Context, root string) error {
	if len(m) == 0 {
		return nil
	}
	release, err := kernel.Release(root)
	if err != nil {
		return err
	}
	for _, file := range m {
		data, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		dir := "etc/modprobe.d"
		if filepath.Ext(file) == ".ko" {
			if err := checkRelease(file, data, release); err != nil {
				return err
			}
			dir = filepath.Join("usr/lib/modules", release, "updates")
		}
		if err := put(filepath.Join(root, dir, filepath.Base(file)), data, 0o644); err != nil {
			return err
		}
	}
	return command(ctx, "depmod", "-b", filepath.Join(root, "usr"), release)
}

// checkRelease fails unless the module was built for the kernel release, which would otherwise refuse it at boot.
func checkRelease(file string, module []byte, release string) error {
	if !bytes.Contains(module, []byte("vermagic="+release+" ")) {
		return fmt.Errorf("%s was not built for the image's kernel: build it against the headers of %s", file, release)
	}
	return nil
}
