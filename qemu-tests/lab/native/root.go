package native

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/image/debian"
)

// CopyRoot replaces the directory to with a copy of from. Files may be hard links, so change them only with Put.
func CopyRoot(ctx context.Context, from, to string) error {
	if err := errors.Join(os.RemoveAll(to), os.MkdirAll(filepath.Dir(to), 0o755)); err != nil {
		return err
	}

	if debian.Run(ctx, "cp", "-al", from, to) == nil {
		return nil
	}

	// The source may be on another file system.
	return errors.Join(os.RemoveAll(to), debian.Run(ctx, "cp", "-a", from, to))
}

// Furnish makes unpacked Debian packages, which must include a shell, a machine's root directory. It adds the mount
// points and links, and the lab's programs from the root directory labRoot.
func Furnish(root, labRoot string) error {
	var errs []error

	for _, dir := range []string{"dev", "etc", "proc", "root", "run", "sys", "tmp", "var"} {
		errs = append(errs, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}

	for _, program := range []string{ProgramPath, AgentPath} {
		errs = append(errs, Install(filepath.Join(labRoot, program), filepath.Join(root, program)))
	}

	for name, target := range map[string]string{
		"bin": "usr/bin", "sbin": "usr/sbin", "lib": "usr/lib", "lib64": "usr/lib64",
		"etc/mtab": "../proc/self/mounts", "usr/bin/systemctl": ProgramPath,
	} {
		errs = append(errs, LinkIfAbsent(target, filepath.Join(root, name)))
	}

	for name, content := range map[string]string{"etc/passwd": "root:x:0:0:root:/root:/bin/sh\n", "etc/group": "root:x:0:\n"} {
		if _, err := os.Stat(filepath.Join(root, name)); err != nil {
			errs = append(errs, Put(filepath.Join(root, name), []byte(content), 0o644))
		}
	}

	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("furnish %s: %w", root, err)
	}

	return nil
}

// LinkIfAbsent creates a symbolic link unless the path exists.
func LinkIfAbsent(target, path string) error {
	if err := os.Symlink(target, path); !errors.Is(err, fs.ErrExist) {
		return err
	}

	return nil
}

// Install copies a program with Put.
func Install(from, to string) error {
	content, err := os.ReadFile(from)
	if err != nil {
		return err
	}

	return Put(to, content, 0o755)
}

// Put replaces a file atomically. The old one may be a hard link into a cache, or a program that is running.
func Put(path string, content []byte, mode fs.FileMode) error {
	next := path + ".new"

	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(next, content, mode), os.Chmod(next, mode)); err != nil {
		return err
	}

	return os.Rename(next, path)
}
