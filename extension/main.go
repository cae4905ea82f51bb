// Command extension builds Antler's Talos system extension: one OCI image per architecture, with manifest.yaml and a
// rootfs/ that holds:
//
//	usr/local/etc/containers/antler.yaml   the service definition (service/antler.yaml)
//	usr/local/lib/containers/antler/       the service root: antlerd, MooseFS
//	                                       and their libraries
//	usr/lib/udev/rules.d/                  rules that stop udev from opening DRBD devices
//	usr/local/share/spdx/                  the SBOM (sbom.go)
//	usr/lib/modules/KERNEL/extras/         DRBD, only with -modules
//
// mfsmaster, mfschunkserver and mfsmount come from image/moosefs. The other programs are unmodified Debian binaries
// (contents.go, image/debian), and the libraries are found from Debian's ELF headers (image/libraries). Before the image
// is written, its contents are checked against Antler's rules (extension/validate) and Talos's own.
//
// The build is reproducible: files are sorted, have no timestamps and are owned by root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"

	"antler/image/moosefs"
)

func main() {
	var b build
	archs := flag.String("arch", "arm64,amd64", "architectures to build for")
	flag.StringVar(&b.out, "o", "build/extension", "output directory")
	flag.StringVar(&b.cache, "cache", "build/cache", "build cache directory")
	flag.StringVar(&b.bin, "bin", "build/bin", "directory with ARCH/antlerd")
	flag.StringVar(&b.version, "version", "dev", "version of the extension")
	flag.StringVar(&b.modules, "modules", "", "include DRBD from this kernel modules directory (.../lib/modules/RELEASE); requires a single architecture")
	flag.Parse()
	b.archs = strings.Split(*archs, ",")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := b.run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "extension:", err)
		os.Exit(1)
	}
}

// build holds the command's flags.
type build struct {
	out, cache, bin string
	version         string
	archs           []string
	modules         string
}

// kernel returns the kernel release of the included modules, or "".
func (b build) kernel() string {
	if b.modules == "" {
		return ""
	}
	return filepath.Base(b.modules)
}

// tag returns the image tag. An image with modules is specific to one kernel, and has its own tag.
func (b build) tag() string {
	tag := strings.ReplaceAll(b.version, "+", "_")
	if b.modules != "" {
		tag += "-drbd-" + strings.ReplaceAll(b.kernel(), "+", "_")
	}
	return tag
}

func (b build) check() error {
	if os.Geteuid() != 0 {
		return errors.New("unpacking Debian packages requires root: run this as root")
	}
	for _, arch := range b.archs {
		if arch != "arm64" && arch != "amd64" {
			return fmt.Errorf("unknown architecture %q: use arm64, amd64 or both", arch)
		}
		for _, name := range antlerPrograms {
			if _, err := os.Stat(b.program(arch, name)); err != nil {
				return fmt.Errorf("%w: run \"make extension\", which builds it first", err)
			}
		}
	}
	if b.modules != "" && len(b.archs) != 1 {
		return errors.New("-modules requires a single architecture: select it with -arch")
	}
	if _, err := exec.LookPath("mmdebstrap"); err != nil {
		return errors.New("mmdebstrap is not installed: run scripts/install-packages")
	}
	return nil
}

// antlerPrograms are Antler's own binaries in the extension.
var antlerPrograms = []string{"antlerd", "antler-fence"}

func (b build) program(arch, name string) string { return filepath.Join(b.bin, arch, name) }

func (b build) run(ctx context.Context, out *os.File) error {
	if err := b.check(); err != nil {
		return err
	}
	if err := os.RemoveAll(b.out); err != nil {
		return err
	}
	var images []image
	for _, arch := range slices.Compact(slices.Sorted(slices.Values(b.archs))) {
		built, err := b.image(ctx, arch)
		if err != nil {
			return fmt.Errorf("%s: %w", arch, err)
		}
		images = append(images, built)
	}
	if err := writeImages(b.out, b.tag(), images); err != nil {
		return err
	}
	// The profiles add Talos's DRBD 9, which conflicts with included modules.
	if b.modules == "" {
		if err := writeProfiles(b.out, b.archs); err != nil {
			return err
		}
	}
	return report(out, b.out, images)
}

// image builds and validates the image for one architecture.
func (b build) image(ctx context.Context, arch string) (image, error) {
	base, err := tree(arch).Cached(ctx, b.cache, "extension")
	if err != nil {
		return image{}, err
	}
	s := stage{from: filepath.Join(base, "root"), to: filepath.Join(b.out, "stage-"+arch), arch: arch}
	if err := b.populate(ctx, s, base); err != nil {
		return image{}, err
	}
	content := filepath.Join(b.out, "antler-"+arch+".content.tar")
	if err := writeContent(s.to, content); err != nil {
		return image{}, err
	}
	built := image{arch: arch, content: content}
	if built.sizes, err = b.verify(s, content); err != nil {
		return image{}, err
	}
	return built, os.RemoveAll(s.to)
}

// populate writes all files to the staging directory.
func (b build) populate(ctx context.Context, s stage, base string) error {
	if err := errors.Join(s.addPrograms(), s.addFiles(), s.addSkeleton(), b.addLicences(ctx, s)); err != nil {
		return err
	}
	for _, name := range antlerPrograms {
		program, err := os.ReadFile(b.program(s.arch, name))
		if err != nil {
			return err
		}
		if err := put(filepath.Join(s.service(), "usr/bin", name), program, 0o755); err != nil {
			return err
		}
	}
	if err := moosefs.Install(ctx, b.cache, s.arch, s.service()); err != nil {
		return err
	}
	packages, err := os.ReadFile(filepath.Join(base, "packages.txt"))
	if err != nil {
		return err
	}
	parts, err := b.sbom(s.arch, string(packages))
	if err != nil {
		return err
	}
	manifest, err := b.manifest()
	if err != nil {
		return err
	}
	if b.modules != "" {
		if err := s.addDRBD(b.modules); err != nil {
			return err
		}
	}
	return errors.Join(
		put(filepath.Join(s.service(), "usr/share/antler/packages.txt"), packages, 0o644),
		put(filepath.Join(s.to, "rootfs", serviceSpec), service, 0o644),
		put(filepath.Join(s.to, "rootfs", udevRules), rules, 0o644),
		put(filepath.Join(s.to, "rootfs", sbomFile), parts, 0o644),
		put(filepath.Join(s.to, "manifest.yaml"), manifest, 0o644),
	)
}
