package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"antler/image/licences"
	"antler/image/skeleton"
)

// overlay holds the files that are copied over Debian's, at their paths in the root.
//
//go:embed all:rootfs
var overlay embed.FS

// links maps the root's symbolic links to their targets: enabled units, masked units (/dev/null), and links that
// Debian's maintainer scripts would have created.
var links = map[string]string{
	"etc/systemd/system/default.target":                                    "/usr/lib/systemd/system/multi-user.target",
	"etc/systemd/system/multi-user.target.wants/antler-prepare.service":    "../antler-prepare.service",
	"etc/systemd/system/multi-user.target.wants/antler-console.service":    "../antler-console.service",
	"etc/systemd/system/multi-user.target.wants/antlerd.service":           "../antlerd.service",
	"etc/systemd/system/multi-user.target.wants/antler-trial.service":      "../antler-trial.service",
	"etc/systemd/system/multi-user.target.wants/antler-hardware.timer":     "../antler-hardware.timer",
	"etc/systemd/system/multi-user.target.wants/antler-going-down.service": "../antler-going-down.service",
	"etc/systemd/system/multi-user.target.wants/containerd.service":        "../containerd.service",
	"etc/systemd/system/multi-user.target.wants/systemd-networkd.service":  "/usr/lib/systemd/system/systemd-networkd.service",
	"etc/systemd/system/multi-user.target.wants/antler-time.service":       "../antler-time.service",
	"etc/systemd/system/multi-user.target.wants/k3s.service":               "../k3s.service",
	"etc/systemd/system/sockets.target.wants/systemd-networkd.socket":      "/usr/lib/systemd/system/systemd-networkd.socket",

	// Unneeded units that the enabled units would pull in.
	"etc/systemd/system/systemd-networkd-wait-online.service":        "/dev/null",
	"etc/systemd/system/systemd-networkd-persistent-storage.service": "/dev/null",
	"etc/systemd/system/systemd-journal-flush.service":               "/dev/null",
	"etc/systemd/system/systemd-update-utmp.service":                 "/dev/null",
	"etc/systemd/system/getty@.service":                              "/dev/null",
	"etc/systemd/system/serial-getty@.service":                       "/dev/null",
	"etc/systemd/system/systemd-fsck@.service":                       "/dev/null",
	"etc/systemd/system/systemd-firstboot.service":                   "/dev/null",
	"etc/systemd/system/systemd-udev-load-credentials.service":       "/dev/null",
	// udev requests these when a module is loaded.
	"etc/systemd/system/sys-fs-fuse-connections.mount": "/dev/null",
	"etc/systemd/system/sys-kernel-config.mount":       "/dev/null",
	"etc/systemd/system/ctrl-alt-del.target":           "/usr/lib/systemd/system/reboot.target",

	"etc/antler":            "/var/lib/antler/etc",
	"etc/rancher":           "/var/lib/rancher/etc",
	"etc/localtime":         "../" + utcZone,
	"etc/mtab":              "../proc/self/mounts",
	"etc/resolv.conf":       "../run/antler/resolv.conf",
	"usr/sbin/drbdadm-84":   "../lib/drbd/drbdadm-84",
	"usr/sbin/drbdsetup-84": "../lib/drbd/drbdsetup-84",

	// kubelet, CNI plugins and charts write to these directories. image/init creates the targets.
	"etc/cni":                "/var/lib/cni/etc",
	"opt":                    "/var/opt",
	"usr/libexec/kubernetes": "/var/libexec/kubernetes",
}

// busyboxApplets are for the operator's debug shell. Antler does not call them.
var busyboxApplets = []string{"awk", "clear", "find", "free", "grep", "hexdump", "hostname", "less", "ping", "ps",
	"sed", "tar", "telnet", "top", "vi", "which", "xargs"}

// dirs are mount points.
var dirs = []string{"dev", "proc", "sys", "run", "tmp", "var", "root", "mnt", "etc/systemd/network"}

// stageRoot builds the tree that becomes the squashfs. The base tree's files are hard links into the cache, so every
// write must replace a file and never modify it in place.
func stageRoot(ctx context.Context, base, bin, root string) (string, error) {
	if err := os.RemoveAll(root); err != nil {
		return "", err
	}
	if err := os.MkdirAll(filepath.Dir(root), 0o755); err != nil {
		return "", err
	}
	from := filepath.Join(base, "root")
	if err := command(ctx, "cp", "-al", from, root); err != nil {
		// The cache may be on another file system.
		if err := errors.Join(os.RemoveAll(root), command(ctx, "cp", "-a", from, root)); err != nil {
			return "", err
		}
	}
	// The kernel and boot loaders live on the boot partition. /var is the state's mount point and stays empty.
	for _, dir := range []string{"boot", "var", firmwareDir, filepath.Dir(filepath.Dir(piLoader))} {
		if err := os.RemoveAll(filepath.Join(root, dir)); err != nil {
			return "", err
		}
	}
	for _, dir := range dirs {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			return "", err
		}
	}
	return root, errors.Join(
		makeSkeleton(filepath.Join(root, skeleton.Path)),
		copyOverlay(root),
		makeLinks(root),
		installTimeZone(root),
		installKernelConfig(from, root),
		installPrograms(bin, root),
		installLicences(ctx, bin, root),
		os.Chmod(filepath.Join(root, "root"), 0o700),
		checkForbiddenPrograms(root),
	)
}

// programs are Antler's own binaries in the image.
var programs = []string{"antlerctl", "antlerd", "antler-fence"}

func installPrograms(bin, root string) error {
	for _, name := range programs {
		if err := install(filepath.Join(bin, name), filepath.Join(root, "usr/bin", name)); err != nil {
			return err
		}
	}
	return nil
}

// installLicences adds the licence texts of the Go modules in Antler's programs.
func installLicences(ctx context.Context, bin, root string) error {
	var paths []string
	for _, name := range programs {
		paths = append(paths, filepath.Join(bin, name))
	}
	texts, err := licences.Collect(ctx, "go", paths...)
	if err != nil {
		return err
	}
	return put(filepath.Join(root, "usr/share/doc/antler", licences.File), texts, 0o644)
}

// makeSkeleton creates the root directory of the MooseFS containers.
func makeSkeleton(root string) error {
	for _, dir := range skeleton.Dirs() {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			return err
		}
	}
	for name, target := range skeleton.Links("arm64") {
		if err := link(filepath.Join(root, name), target); err != nil {
			return err
		}
	}
	return nil
}

func copyOverlay(root string) error {
	return fs.WalkDir(overlay, "rootfs", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := overlay.ReadFile(path)
		if err != nil {
			return err
		}
		name := strings.TrimPrefix(path, "rootfs/")
		return put(filepath.Join(root, name), data, modeOf(name))
	})
}

// modeOf returns the mode of an overlay file, because embed.FS does not preserve modes.
func modeOf(name string) fs.FileMode {
	if name == "etc/shadow" {
		return 0o600
	}
	return 0o644
}

func makeLinks(root string) error {
	for name, target := range links {
		if err := link(filepath.Join(root, name), target); err != nil {
			return err
		}
	}
	for _, applet := range busyboxApplets {
		path := filepath.Join(root, "usr/bin", applet)
		if _, err := os.Lstat(path); err == nil {
			continue // a package provides the full program
		}
		if err := link(path, "busybox"); err != nil {
			return err
		}
	}
	return nil
}

func link(path, target string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	return os.Symlink(target, path)
}

func install(from, to string) error {
	data, err := os.ReadFile(from)
	if err != nil {
		return fmt.Errorf("install %s: %w", to, err)
	}
	return put(to, data, 0o755)
}

// put replaces a file. It must not write in place; see stageRoot.
func put(path string, data []byte, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.RemoveAll(path); err != nil {
		return err
	}
	if err := os.WriteFile(path, data, mode); err != nil {
		return err
	}
	return os.Chmod(path, mode)
}

// makeSquash packs the root, preserving owners and modes, so the tree must be owned by root. Timestamps come from the
// packages; mksquashfs clamps them to buildTime through SOURCE_DATE_EPOCH.
func makeSquash(ctx context.Context, root, out, compress string) (string, error) {
	squash := filepath.Join(out, "root.squashfs")
	args := []string{root, squash, "-noappend", "-quiet", "-no-progress", "-no-xattrs", "-comp", compress}
	if compress == "zstd" {
		args = append(args, "-Xcompression-level", "6")
	}
	return squash, command(ctx, "mksquashfs", args...)
}
