package moosefs

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"antler/image/debian"
)

// suite is the Debian release whose headers and libraries the programs are built against, as in image/ and extension/.
const suite = "trixie"

// architectures has Debian's triplet and control-flow protection by GOARCH value. A native compiler is also installed
// under its triplet.
var architectures = map[string]struct{ triplet, protection string }{
	"arm64": {"aarch64-linux-gnu", "-mbranch-protection=standard"},
	"amd64": {"x86_64-linux-gnu", "-fcf-protection"},
}

// Stock returns a directory with Debian's MooseFS programs for arch, their libraries, and the headers to build them.
func Stock(ctx context.Context, cache, arch string) (string, error) {
	parent, err := cacheDir(cache)
	if err != nil {
		return "", err
	}
	tree := debian.Tree{Suite: suite, Arch: arch, Sources: debian.Sources(suite, "main"), Packages: []string{
		"moosefs-master", "moosefs-chunkserver", "moosefs-metalogger", "moosefs-client",
		"libc6-dev", "libfuse3-dev", "zlib1g-dev",
	}}
	var root string
	err = locked(filepath.Join(parent, "debian-"+arch+".lock"), func() error {
		dir, err := tree.Cached(ctx, parent, "debian")
		if err != nil {
			return err
		}
		root = filepath.Join(dir, "root")
		// libc's linker script names its files through the merged /usr links, which these packages do not provide.
		for _, name := range []string{"lib", "lib64"} {
			if err := os.Symlink("usr/"+name, filepath.Join(root, name)); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
		return nil
	})
	return root, err
}

// Loader returns the command prefix that runs a program with the libraries below root, which Stock returned for the
// host's architecture. The host's own libc and libfuse may be older.
func Loader(root string) ([]string, error) {
	found, _ := filepath.Glob(filepath.Join(root, "usr/lib/*/ld-linux*"))
	if len(found) == 0 {
		return nil, fmt.Errorf("%s has no dynamic loader: remove it and rebuild", root)
	}
	return []string{found[0], "--library-path", filepath.Dir(found[0])}, nil
}

// toolchain is the host's compiler for one architecture, restricted to Debian's headers and libraries.
type toolchain struct {
	triplet, root string
	// builtins is the directory of the compiler's own headers.
	builtins string
	// id identifies the compiler and the Debian packages.
	id string
}

func newToolchain(ctx context.Context, cache, arch string) (toolchain, error) {
	t := toolchain{triplet: architectures[arch].triplet}
	if t.triplet == "" {
		return t, fmt.Errorf("unknown architecture %q: use arm64 or amd64", arch)
	}
	if err := debian.CheckHost(os.Geteuid(), []string{t.compiler(), "mmdebstrap", "patch", "xz"}); err != nil {
		return t, err
	}
	version, err := output(command(ctx, "", t.compiler(), "--version"))
	if err != nil {
		return t, err
	}
	builtins, err := output(command(ctx, "", t.compiler(), "-print-file-name=include"))
	if err != nil {
		return t, err
	}
	t.builtins = string(bytes.TrimSpace(builtins))
	if t.root, err = Stock(ctx, cache, arch); err != nil {
		return t, err
	}
	packages, err := os.ReadFile(filepath.Join(t.root, "../packages.txt"))
	t.id = digest(version, packages)
	return t, err
}

func (t toolchain) compiler() string { return t.triplet + "-gcc" }

// includeFlags replace the search path for headers: despite --sysroot, a cross compiler prefers the host's libc.
func (t toolchain) includeFlags() []string {
	include := filepath.Join(t.root, "usr/include")
	return []string{
		"-nostdinc", "-isystem", t.builtins,
		"-isystem", filepath.Join(include, t.triplet), "-isystem", include, "-isystem", filepath.Join(include, "fuse3"),
	}
}

func (t toolchain) libraryFlags() []string {
	lib := filepath.Join(t.root, "usr/lib", t.triplet)
	return []string{"--sysroot=" + t.root, "-B" + lib, "-L" + lib, "-Wl,-rpath-link," + lib}
}

// configureFlags are the paths and defaults of Debian's build.
var configureFlags = []string{
	"--prefix=/usr", "--sysconfdir=/etc", "--localstatedir=/var/lib", "--with-default-user=mfs", "--with-default-group=mfs",
	// Only config.h is used, so pkg-config has nothing to find.
	"PKG_CONFIG=true", "FUSE_CFLAGS=-pthread", "FUSE_LIBS=-lfuse3", "--disable-dependency-tracking", "--no-create",
}

// configure runs MooseFS's configure script on the unpatched source, and returns a directory that holds config.h.
func (t toolchain) configure(ctx context.Context, cache string) (string, error) {
	return cached(cache, "config-"+digest(ArchiveSHA256, t.id, configureFlags), func(dir string) error {
		tree := filepath.Join(dir, "tree")
		if err := unpack(ctx, cache, tree); err != nil {
			return err
		}
		// A build system that differs from the host system keeps configure from running its test programs, which need
		// Debian's libraries. It also makes the result the same on every build host.
		args := slices.Concat(configureFlags, []string{
			"--build=none", "--host=" + t.triplet, "CC=" + t.compiler(),
			"CPPFLAGS=" + strings.Join(t.includeFlags(), " "), "LDFLAGS=" + strings.Join(t.libraryFlags(), " "),
		})
		if _, err := output(command(ctx, tree, "./configure", args...)); err != nil {
			return err
		}
		if _, err := output(command(ctx, tree, "./config.status", "config.h")); err != nil {
			return err
		}
		return errors.Join(os.Rename(filepath.Join(tree, "config.h"), filepath.Join(dir, "config.h")), os.RemoveAll(tree))
	})
}

// command returns a command that runs in dir. It inherits no variable that could change the output, such as CFLAGS.
func command(ctx context.Context, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = dir, []string{"LC_ALL=C", "PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir()}
	return cmd
}

// output runs cmd and returns its standard output. If it fails, the error includes all its output.
func output(cmd *exec.Cmd) ([]byte, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		if slices.Contains(cmd.Args, "-E") {
			out = nil // preprocessed source
		}
		return nil, fmt.Errorf("%s: %w\n%s%s", cmd.Args[0], err, out, &stderr)
	}
	return out, nil
}
