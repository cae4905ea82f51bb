// Package debian downloads Debian packages for any architecture and unpacks them into a directory. It needs no
// emulation, because it runs no maintainer scripts.
package debian

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Tree is a set of packages with their dependencies.
type Tree struct {
	// Suite is a release such as "trixie". Arch is arm64 or amd64, which Debian and Go name alike.
	Suite, Arch string
	Packages    []string
	// Sources are sources.list lines. If empty, mmdebstrap uses its default.
	Sources []string
	// AllowExpired accepts expired package lists, as served by a frozen mirror. Signatures are still verified, but the
	// protection against replay of old packages is lost.
	AllowExpired bool
}

// Fetch creates root and unpacks the packages into it. It writes one "name version" line per package to the file list.
func (t Tree) Fetch(ctx context.Context, root, list string) error {
	debs, err := filepath.Abs(root + ".debs")
	if err != nil {
		return err
	}
	args := []string{
		"--variant=extract", "--architectures=" + t.Arch, "--format=directory", "--mode=root",
		"--aptopt=APT::Install-Recommends \"false\"",
		"--include=" + strings.Join(t.Packages, ","),
		// The archive names are the only record of versions, because this variant leaves dpkg's database empty.
		`--extract-hook=ls "$1/var/cache/apt/archives" > "` + debs + `"`,
		t.Suite, root,
	}
	if t.AllowExpired {
		args = append([]string{`--aptopt=Acquire::Check-Valid-Until "false"`}, args...)
	}
	if err := Run(ctx, "mmdebstrap", append(args, t.Sources...)...); err != nil {
		return fmt.Errorf("%w\nif the mirror's package lists are missing or stale, run \"apt-get update\" and retry", err)
	}
	names, err := os.ReadFile(debs)
	if err != nil {
		return err
	}
	manifest, err := manifestOf(string(names))
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(list, []byte(manifest), 0o644), os.Remove(debs))
}

// manifestOf converts archive names (name_version_arch.deb, with ":" encoded as %3a) to "name version" lines.
func manifestOf(archives string) (string, error) {
	var out strings.Builder
	for _, name := range strings.Fields(archives) {
		parts := strings.Split(strings.TrimSuffix(name, ".deb"), "_")
		if !strings.HasSuffix(name, ".deb") || len(parts) != 3 {
			continue
		}
		version, err := url.PathUnescape(parts[1])
		if err != nil {
			return "", fmt.Errorf("package archive %s: %w", name, err)
		}
		fmt.Fprintf(&out, "%s %s\n", parts[0], version)
	}
	if out.Len() == 0 {
		return "", errors.New("mmdebstrap left no package archives to list")
	}
	return out.String(), nil
}

// Run runs a program on the build host. If it fails, the error includes its output.
func Run(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
