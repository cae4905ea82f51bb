// Command mkroot builds the root directory of the native lab's machines: Debian's containerd, runc and tools for the
// host's architecture, Antler's programs and MooseFS, and the image's configuration files.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"

	"antler/image/debian"
	"antler/image/moosefs"
	"antler/image/skeleton"
	"antler/qemu-tests/lab/native"
)

// suite is the Debian release of the image.
const suite = "trixie"

var (
	packages = []string{
		"base-files", "netbase", "libc-bin", "coreutils", "dash", "busybox-static", "util-linux", "mount", "e2fsprogs", "iproute2",
		"containerd", "runc", "moosefs-master", "moosefs-chunkserver", "moosefs-metalogger", "moosefs-client", "fuse3",
	}
	applets = []string{
		"awk", "clear", "cmp", "find", "free", "grep", "hexdump", "hostname", "less", "pidof", "ping", "ps", "sed", "tar", "top", "vi", "which", "xargs",
	}
	// fromImage are the files that are taken from image/rootfs.
	fromImage = []string{"etc/containerd/config.toml", "etc/group", "etc/hosts", "etc/nsswitch.conf", "etc/passwd"}
	// programs maps the programs in the directory -bin to their paths in the root.
	programs = map[string]string{
		"antlerd": "usr/bin/antlerd", "antlerctl": "usr/bin/antlerctl", "node": native.ProgramPath, "agent": native.AgentPath,
	}
)

func main() {
	out := flag.String("o", "build/native", "output directory")
	bin := flag.String("bin", "build/native/bin", "directory with antlerd, antlerctl, and the lab's node and agent")
	cache := flag.String("cache", "build/cache", "build cache directory")

	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := build(ctx, *out, *bin, *cache)

	stop()

	if err != nil {
		fmt.Fprintln(os.Stderr, "mkroot:", err)
		os.Exit(1)
	}
}

func build(ctx context.Context, out, bin, cache string) error {
	if err := native.CheckHost(); err != nil {
		return err
	}

	if err := debian.CheckHost(os.Geteuid(), []string{"mmdebstrap"}); err != nil {
		return err
	}

	tree := debian.Tree{Suite: suite, Arch: runtime.GOARCH, Packages: packages, Sources: debian.Sources(suite, "main")}

	base, err := tree.Cached(ctx, cache, "native")
	if err != nil {
		return err
	}

	root := filepath.Join(out, "root")

	if err = copyOnce(ctx, base, root); err != nil {
		return err
	}

	var errs []error

	for name, path := range programs {
		errs = append(errs, native.Install(filepath.Join(bin, name), filepath.Join(root, path)))
	}

	return errors.Join(errors.Join(errs...),
		native.Furnish(root, root), addFiles(root), addSkeleton(root), standIn(filepath.Join(base, "root"), root),
		moosefs.Install(ctx, cache, runtime.GOARCH, root))
}

// copyOnce copies Debian's files unless root has them already, so that a rebuild does not disturb running machines.
func copyOnce(ctx context.Context, base, root string) error {
	stamp := filepath.Join(root, filepath.Base(base))

	if _, err := os.Stat(stamp); err == nil {
		return nil
	}

	if err := native.CopyRoot(ctx, filepath.Join(base, "root"), root); err != nil {
		return err
	}

	return os.WriteFile(stamp, nil, 0o644)
}

func addFiles(root string) error {
	errs := []error{native.LinkIfAbsent("/var/lib/antler/etc", filepath.Join(root, "etc/antler"))}

	for _, name := range fromImage {
		content, err := os.ReadFile(filepath.Join("image/rootfs", name))
		errs = append(errs, err, native.Put(filepath.Join(root, name), content, 0o644))
	}

	for _, applet := range applets {
		errs = append(errs, native.LinkIfAbsent("busybox", filepath.Join(root, "usr/bin", applet)))
	}

	return errors.Join(errs...)
}

// addSkeleton creates the root directory of the MooseFS containers.
func addSkeleton(root string) error {
	var errs []error

	for _, dir := range skeleton.Dirs() {
		errs = append(errs, os.MkdirAll(filepath.Join(root, skeleton.Path, dir), 0o755))
	}

	for name, target := range skeleton.Links(runtime.GOARCH) {
		errs = append(errs, native.LinkIfAbsent(target, filepath.Join(root, skeleton.Path, name)))
	}

	return errors.Join(errs...)
}

// standIn puts the lab's runc and modprobe before Debian's in the PATH, and keeps Debian's mfsmaster and mfsmount.
func standIn(debianRoot, root string) error {
	dir := filepath.Join(root, "usr/local/sbin")

	return errors.Join(os.MkdirAll(dir, 0o755),
		native.LinkIfAbsent(native.ProgramPath, filepath.Join(dir, "runc")),
		native.LinkIfAbsent(native.ProgramPath, filepath.Join(dir, "modprobe")),
		native.Install(filepath.Join(debianRoot, moosefs.Mount), filepath.Join(root, native.StockMountPath)),
		native.Install(filepath.Join(debianRoot, moosefs.Master), filepath.Join(root, native.StockMasterPath)))
}
