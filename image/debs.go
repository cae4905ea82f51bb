package main

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

// debCache stores package archives by SHA-256, so that a build needs no network once all its packages are cached.
type debCache struct {
	dir     string
	sources []string
}

func (c debCache) path(p lockedPackage) string { return filepath.Join(c.dir, p.sha256+".deb") }

// resolve has apt choose versions of the named packages and their dependencies, caches the archives, and returns their
// lock. apt verifies the signatures of the Debian archive; later builds rely on the locked hashes instead.
func (c debCache) resolve(ctx context.Context, wanted string, names []string) (lock, error) {
	if err := os.MkdirAll(c.dir, 0o755); err != nil {
		return lock{}, err
	}
	work, err := os.MkdirTemp(c.dir, "resolve-")
	if err != nil {
		return lock{}, err
	}
	defer func() { _ = os.RemoveAll(work) }()
	args := []string{
		"--variant=extract", "--architectures=arm64", "--format=directory", "--mode=root",
		"--aptopt=APT::Install-Recommends \"false\"",
		"--components=" + strings.ReplaceAll(components, " ", ","),
		"--include=" + strings.Join(names, ","),
		`--extract-hook=cp "$1"/var/cache/apt/archives/*.deb "` + abs(work) + `"`,
		suite, filepath.Join(work, "root"),
	}
	if err := command(ctx, "mmdebstrap", append(args, c.sources...)...); err != nil {
		return lock{}, fmt.Errorf("%w\nif the mirror's package lists are missing or stale, run \"apt-get update\" and retry", err)
	}
	l, err := lockOf(work, wanted)
	if err != nil {
		return lock{}, err
	}
	debs, err := filepath.Glob(filepath.Join(work, "*.deb"))
	if err != nil {
		return lock{}, err
	}
	for _, deb := range debs {
		sum, err := fileSHA256(deb)
		if err != nil {
			return lock{}, err
		}
		if err := os.Rename(deb, filepath.Join(c.dir, sum+".deb")); err != nil {
			return lock{}, err
		}
	}
	return l, nil
}

// fetch ensures that every archive of the lock is in the cache.
func (c debCache) fetch(ctx context.Context, l lock) error {
	var pinned []string
	missing := 0
	for _, p := range l.packages {
		pinned = append(pinned, p.name+"="+p.version)
		if _, err := os.Stat(c.path(p)); err != nil {
			missing++
		}
	}
	if missing == 0 {
		return nil
	}
	got, err := c.resolve(ctx, l.wanted, pinned)
	if err != nil {
		return fmt.Errorf("download the locked packages: %w\nif the archive no longer has one of them, run \"make image-lock\"", err)
	}
	for _, p := range l.packages {
		if _, err := os.Stat(c.path(p)); err != nil {
			return fmt.Errorf("downloaded package %s %s does not match the lock: %w", p.name, p.version,
				errors.Join(errHashMismatch, hashMismatchDetail(got, p)))
		}
	}
	return nil
}

// errHashMismatch means that the locked version now has different contents from those that were reviewed. Unlike a
// version that is no longer available, this always stops the build.
var errHashMismatch = errors.New("SHA-256 mismatch; find the cause before running \"make image-lock\"")

func hashMismatchDetail(got lock, want lockedPackage) error {
	for _, p := range got.packages {
		if p.name == want.name {
			return fmt.Errorf("locked %s, found %s", want.sha256, p.sha256)
		}
	}
	return fmt.Errorf("locked %s, found none", want.sha256)
}

// unpack extracts the lock's packages into root without running maintainer scripts. base-files is extracted first
// because it provides links such as /bin to /usr/bin.
func (c debCache) unpack(ctx context.Context, l lock, root string) error {
	order := []lockedPackage{}
	for _, p := range l.packages {
		if p.name == "base-files" {
			order = append([]lockedPackage{p}, order...)
			continue
		}
		order = append(order, p)
	}
	for _, p := range order {
		sum, err := fileSHA256(c.path(p))
		if err != nil {
			return err
		}
		if sum != p.sha256 {
			return fmt.Errorf("%s is corrupt: remove it and rebuild", c.path(p))
		}
		if err := command(ctx, "dpkg-deb", "--extract", c.path(p), root); err != nil {
			return fmt.Errorf("unpack %s %s: %w", p.name, p.version, err)
		}
	}
	return checkMergedUsr(root)
}

// checkMergedUsr fails if a package replaced a link such as /lib with a directory, which would split the system's
// files between two locations.
func checkMergedUsr(root string) error {
	for _, name := range []string{"bin", "sbin", "lib"} {
		info, err := os.Lstat(filepath.Join(root, name))
		if err != nil {
			return fmt.Errorf("check the merged /usr links: %w", err)
		}
		if info.Mode()&fs.ModeSymlink == 0 {
			return fmt.Errorf("a package created /%s as a directory; it must be a link to /usr/%[1]s", name)
		}
	}
	return nil
}

// splitArchiveName parses name_version_arch.deb, in which ":" is encoded as %3a.
func splitArchiveName(file string) (name, version, arch string, err error) {
	parts := strings.Split(strings.TrimSuffix(file, ".deb"), "_")
	if !strings.HasSuffix(file, ".deb") || len(parts) != 3 {
		return "", "", "", fmt.Errorf("%s is not the name of a package archive", file)
	}
	version, err = url.PathUnescape(parts[1])
	if err != nil {
		return "", "", "", fmt.Errorf("package archive %s: %w", file, err)
	}
	return parts[0], version, parts[2], nil
}

func fileSHA256(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	h := sha256.New()
	if _, err := io.Copy(h, f); err != nil {
		return "", fmt.Errorf("read %s: %w", path, err)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
