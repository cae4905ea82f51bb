package lab

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"antler/api/config"
	"antler/qemu-tests/lab/native"
)

// Image is what a machine boots: the output of `make image`, `make talos-node` or `make native`.
type Image struct {
	Disk, Kernel, Initrd string
	// Cmdline is the kernel command line.
	Cmdline string
	// Root is the root directory of a native image, which has none of the above.
	Root string
	// talos marks a Talos image, which has no Disk: a machine boots from the initrd alone.
	talos bool
	// plain marks a native image without Antler.
	plain bool
}

// Native reports whether the image runs in the native lab.
func (i Image) Native() bool { return i.Root != "" }

// Native reports whether LAB selects the native lab.
func Native() bool { return os.Getenv("LAB") == "native" }

// Engine returns the replication engine that ENGINE selects. The default is raft in the native lab, and otherwise drbd.
func Engine() config.Replication { return defaultEngine(Native()) }

func defaultEngine(native bool) config.Replication {
	fallback := config.ReplicationDRBD
	if native {
		fallback = config.ReplicationRaft
	}

	return cmp.Or(config.Replication(os.Getenv("ENGINE")), fallback)
}

// patience returns the value of antler.patience, or "" for none. PATIENCE sets it for a host that is too slow or too
// busy. Emulated nodes cannot keep up with the raft engine's default timing profile, and get a slower one this way.
func patience(engine config.Replication, native bool) string {
	if engine == config.ReplicationRaft && !native {
		return cmp.Or(os.Getenv("PATIENCE"), "3")
	}

	return os.Getenv("PATIENCE")
}

// TimeoutMultiplier returns the factor by which antler.patience multiplies the nodes' timeouts.
func TimeoutMultiplier() int {
	n, err := strconv.Atoi(patience(Engine(), Native()))
	if err != nil {
		return 1
	}

	return n
}

// SelectedImage returns the image below build for the lab that LAB selects. For QEMU that is in the subdirectory that
// IMAGE names. The default is "image", from `make image`; `make image-pi5` builds one with a different kernel.
func SelectedImage(build string) (Image, error) {
	switch name := os.Getenv("LAB"); name {
	case "native":
		return openNative(filepath.Join(build, "native/root"))
	case "qemu", "":
		return OpenImage(filepath.Join(build, cmp.Or(os.Getenv("IMAGE"), "image")))
	default:
		return Image{}, fmt.Errorf("unknown lab %q: use LAB=native or LAB=qemu", name)
	}
}

// OpenImage returns the disk image in dir.
func OpenImage(dir string) (Image, error) {
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil {
		return Image{}, fmt.Errorf("open the image: %w: run `make image` first", err)
	}

	return Image{
		Disk:    filepath.Join(dir, "antler.img"),
		Kernel:  filepath.Join(dir, "vmlinuz"),
		Initrd:  filepath.Join(dir, "initrd.img"),
		Cmdline: strings.TrimSpace(string(cmdline)),
	}, nil
}

func openNative(root string) (Image, error) {
	if err := native.CheckHost(); err != nil {
		return Image{}, err
	}

	if _, err := os.Stat(filepath.Join(root, native.ProgramPath)); err != nil {
		return Image{}, fmt.Errorf("open the native image: %w: run `make native` first", err)
	}

	return Image{Root: root}, nil
}

// PlainImage returns a native image that starts nothing but the console's shell. Its root directory must have been
// prepared with native.Furnish.
func PlainImage(root string) Image { return Image{Root: root, plain: true} }
