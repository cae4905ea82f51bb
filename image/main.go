// Command image builds the Antler appliance: a disk image that boots an arm64 machine into a minimal, read-only Debian
// with systemd, containerd, antlerd, MooseFS and drbd-utils.
//
// The image has four partitions (disk.go):
//
//	antler-boot   FAT32: the boot loader and its state (package slots), each slot's
//	              kernel and initrd, and antler.yaml, the node configuration, which
//	              the operator adds when flashing the card (package bootconfig)
//	antler-root-a squashfs: the read-only system (packages.go, base.go, rootfs.go)
//	              and its dm-verity hash tree (package verity)
//	antler-root-b blank in the image; receives the next upgrade
//	antler-state  mounted on /var: the node's persistent state. Blank in the image;
//	              the first boot grows it to fill the card and formats it as ext4
//
// The build is a sequence of steps, one file each. The slow steps (packages) are cached by their inputs, so a change
// to antlerd repeats only the last three: clone the base tree, squash it and write the disk.
//
// Package maintainer scripts never run, because they would need an arm64 machine. The results that Antler needs from
// them are plain files in rootfs/ and links in rootfs.go. This also keeps the image small: no unit, generator or udev
// rule is active unless rootfs.go or packages.go lists it.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"time"

	"antler/image/debian"
	"antler/image/libraries"
	"antler/image/moosefs"
)

func main() {
	var b build
	flag.StringVar(&b.out, "o", "build/image", "output directory for antler.img, vmlinuz, initrd.img and packages.lock")
	flag.StringVar(&b.cache, "cache", "build/cache", "build cache directory")
	flag.StringVar(&b.bin, "bin", "build/bin/arm64", "directory with the arm64 programs")
	flag.Int64Var(&b.stateMiB, "state-mib", 64, "size of the state partition in MiB; the first boot grows it to fill the card")
	flag.StringVar(&b.compress, "compress", "lz4", "squashfs compression: lz4 (faster to build and decompress) or zstd (a third smaller)")
	flag.StringVar(&b.version, "version", "dev", "version of the image")
	flag.StringVar(&b.board, "board", "", "build the variant for this board: pi5")
	flag.BoolVar(&b.release, "release", false, "also write the compressed antler-VERSION-arm64.img.xz")
	flag.BoolVar(&b.strict, "strict", false, "fail if a locked package is unavailable, instead of using a newer version")
	flag.StringVar(&b.k3s.from, "k3s", "", "file or URL of an arm64 k3s binary to include (default: no k3s)")
	flag.StringVar(&b.k3s.version, "k3s-version", "", "expected version of -k3s")
	flag.StringVar(&b.k3s.sha256, "k3s-sha256", "", "expected SHA-256 of -k3s")
	flag.StringVar(&b.k3s.ca, "k3s-ca", "", "PEM file with the CA certificates that k3s uses to verify registries (default: Mozilla's public CAs)")
	flag.Func("modules", "directory with further kernel modules (*.ko) and their modprobe configuration (*.conf); repeatable", b.modules.add)
	flag.BoolVar(&b.update, "update-lock", false, "update the package locks of all variants from the current Debian archive, without building")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

// build holds the command's flags.
type build struct {
	out, cache, bin, version string
	board                    string
	stateMiB                 int64
	compress                 string
	strict, update, release  bool
	k3s                      k3s
	modules                  extraModules
}

func (b build) run(ctx context.Context) error {
	if err := debian.CheckHost(os.Geteuid(), tools); err != nil {
		return err
	}
	if b.update {
		return updateLocks(ctx, b.cache)
	}
	v, err := variantFor(b.board)
	if err != nil {
		return err
	}
	if err := b.check(); err != nil {
		return err
	}
	k3s := ""
	if b.k3s.enabled() {
		// Verify k3s even if the image is up to date.
		path, err := b.k3s.resolve(ctx, b.cache)
		if err != nil {
			return err
		}
		k3s = path
	}
	if b.upToDate() {
		fmt.Println("image: nothing changed since the last build of", filepath.Join(b.out, "antler.img"))
		return nil
	}
	started := time.Now()
	step := func(what string) {
		fmt.Printf("image: %5.1fs %s\n", time.Since(started).Seconds(), what)
	}

	step("Debian packages")
	debs := v.debs(b.cache)
	set, err := v.packageSet(ctx, debs, b.strict)
	if err != nil {
		return fmt.Errorf("%s: %w", v.lockPath(), err)
	}
	step("base tree")
	base, err := makeBase(ctx, b.cache, debs, set)
	if err != nil {
		return err
	}
	step("root tree")
	root, err := stageRoot(ctx, base, b.bin, filepath.Join(b.out, "root"))
	if err != nil {
		return err
	}
	if err := b.modules.install(ctx, root); err != nil {
		return err
	}
	step("MooseFS")
	if err := moosefs.Install(ctx, b.cache, "arm64", root); err != nil {
		return err
	}
	if b.k3s.enabled() {
		step("k3s " + b.k3s.version)
		if err := b.k3s.install(k3s, root); err != nil {
			return err
		}
	} else {
		step("k3s not included (see make image K3S=...): nodes cannot run pods; everything else works")
	}
	step("check shared library dependencies")
	if err := (libraries.Tree{Root: root, Arch: "arm64"}).Check(); err != nil {
		return fmt.Errorf("%w\nadd their packages or prune the programs (packages.go)", err)
	}
	step("squash (" + b.compress + ")")
	squash, err := makeSquash(ctx, root, b.out, b.compress)
	if err != nil {
		return err
	}
	hash, err := addVerity(squash)
	if err != nil {
		return err
	}
	step("initrd and kernel")
	if err := v.makeBoot(ctx, base, b.out, hash, b.k3s.version); err != nil {
		return err
	}
	step("disk")
	if err := makeDisk(ctx, b.out, squash, extentsOf(v.bootSize*mib, b.stateMiB*mib)); err != nil {
		return err
	}
	if b.release {
		step("compress")
		if err := b.packRelease(ctx, "antler-"+b.version+"-arm64"+v.suffix()+".img.xz"); err != nil {
			return err
		}
	}
	if err := b.finish(v, set, root); err != nil {
		return err
	}
	step("done: " + filepath.Join(b.out, "antler.img"))
	return nil
}

// tools are the programs that the build needs on the host.
var tools = []string{"mmdebstrap", "dpkg-deb", "mksquashfs", "depmod", "bash", "xz", "zstd", "mkfs.vfat", "mcopy", "mmd", "cp", "go"}

func (b build) check() error {
	if b.compress != "lz4" && b.compress != "zstd" {
		return fmt.Errorf("unknown compression %q: use lz4 or zstd", b.compress)
	}
	for _, name := range programs {
		if _, err := os.Stat(filepath.Join(b.bin, name)); err != nil {
			return fmt.Errorf("%w: run \"make build\" first", err)
		}
	}
	return b.k3s.check()
}

// buildTime returns the timestamp of everything in the image, which makes the build reproducible:
// https://reproducible-builds.org/docs/source-date-epoch/
//
// Certificates are valid from this date, for boards without a real-time clock.
func buildTime() time.Time { return time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC) }

// command runs a program on the build host. If it fails, the error includes its output.
func command(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C", "TZ=UTC", fmt.Sprintf("SOURCE_DATE_EPOCH=%d", buildTime().Unix()))
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
