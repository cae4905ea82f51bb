// Command node builds the kernel and the initramfs that a Talos node boots in QEMU. The initramfs contains Talos's
// root file system, laid out as by Talos's own build but from other parts. Talos's init and machined are built
// unchanged from Talos's module (scripts/build-talos). The kernel, containerd and the programs that machined calls
// come from Debian, whereas Talos has its own builds of the same projects.
//
// Unlike the kernel that Talos ships, this one accepts modules that Talos did not sign, as a custom kernel does.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"

	"antler/image/debian"
	"antler/image/kernel"
)

func main() {
	var b builder
	flag.StringVar(&b.out, "o", "build/talos", "output directory for vmlinuz, initramfs.zst and modules")
	flag.StringVar(&b.cache, "cache", "build/cache", "build cache directory")
	flag.StringVar(&b.programs, "programs", "", "directory that scripts/build-talos printed")
	flag.BoolVar(&b.allowExpired, "allow-expired", false, "accept a Debian mirror whose package lists have expired")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := b.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "node:", err)
		os.Exit(1)
	}
}

// tools are the host programs that the build runs.
var tools = []string{"mmdebstrap", "mksquashfs", "depmod", "xz", "zstd", "cpio", "cp", "bash", "go"}

// builder holds the command's flags.
type builder struct {
	out, cache, programs string
	allowExpired         bool
}

func (b builder) run(ctx context.Context) error {
	if b.programs == "" {
		return errors.New("-programs is required: pass the directory that scripts/build-talos prints")
	}
	if err := debian.CheckHost(os.Geteuid(), tools); err != nil {
		return err
	}
	packages := tree(b.allowExpired)
	base, err := packages.Cached(ctx, filepath.Join(b.cache, "talos"), "node")
	if err != nil {
		return fmt.Errorf("%w\nif the mirror's package lists for %s have expired, run: make talos-node TALOS_FLAGS=-allow-expired", err, packages.Suite)
	}
	key, err := b.key(base)
	if err != nil {
		return err
	}
	if have, err := os.ReadFile(filepath.Join(b.out, keyFile)); err == nil && string(have) == key {
		return nil
	}
	if err := os.RemoveAll(b.out); err != nil {
		return err
	}
	stage := filepath.Join(b.out, "root")
	if err := os.MkdirAll(b.out, 0o755); err != nil {
		return err
	}
	if err := b.root(ctx, filepath.Join(base, "root"), stage); err != nil {
		return fmt.Errorf("build the root file system: %w", err)
	}
	release, err := kernel.Release(stage)
	if err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(stage, "usr/lib/modules", release, "vmlinuz"), filepath.Join(b.out, "vmlinuz")); err != nil {
		return err
	}
	if err := b.initramfs(ctx, stage, release); err != nil {
		return fmt.Errorf("build the initramfs: %w", err)
	}
	return b.finish(stage, release, key)
}

// finish keeps the parts of the root that later steps need. It writes the cache key last, so that an interrupted or
// failed build is repeated.
func (b builder) finish(stage, release, key string) error {
	// The extension takes DRBD from there.
	if err := os.Rename(filepath.Join(stage, "usr/lib/modules"), filepath.Join(b.out, "modules")); err != nil {
		return err
	}
	if err := os.RemoveAll(stage); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(b.out, "release"), []byte(release+"\n"), 0o644); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.out, keyFile), []byte(key), 0o644)
}

const keyFile = "key"

// key returns the cache key of all build inputs: the packages, Talos's programs, this program and its init.
func (b builder) key(packages string) (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	code, err := os.ReadFile(self)
	if err != nil {
		return "", err
	}
	initSource, err := os.ReadFile("qemu-tests/talos/node/init/main.go")
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s %s %x %x\n", filepath.Base(packages), filepath.Base(b.programs), sha256.Sum256(code), sha256.Sum256(initSource)), nil
}
