package main

import (
	"context"
	"embed"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

//go:embed packages*.lock
var lockFiles embed.FS

// lockPath returns the file that -update-lock writes, relative to the top of the source tree.
func (v variant) lockPath() string { return "image/packages" + v.suffix() + ".lock" }

// lockText returns the lock file embedded in this program, or "" for a new variant.
func (v variant) lockText() string {
	text, _ := lockFiles.ReadFile(filepath.Base(v.lockPath()))
	return string(text)
}

// lockedPackage is one line of the lock file: a Debian package and the checksum of its archive.
type lockedPackage struct {
	name, version, arch, sha256 string
}

// lock is the complete package set, sorted by name.
type lock struct {
	// wanted is the hash of the package list (packages.go) from which the set was resolved.
	wanted   string
	packages []lockedPackage
}

const lockHead = `# Every Debian package of the image, and the SHA-256 of its archive. Written by
# "make image-lock" from the list in packages.go; never edited by hand.
`

// wanted returns the hash of the package list in packages.go.
func (v variant) wanted() string { return hashStrings(suite, []string{components}, v.packages()) }

func (l lock) String() string {
	var out strings.Builder
	fmt.Fprintf(&out, "%swanted %s\n", lockHead, l.wanted)
	for _, p := range l.packages {
		fmt.Fprintf(&out, "%s %s %s %s\n", p.name, p.version, p.arch, p.sha256)
	}
	return out.String()
}

func parseLock(text string) (lock, error) {
	var l lock
	n := 0
	for line := range strings.Lines(text) {
		n++
		f := strings.Fields(line)
		switch {
		case len(f) == 0 || strings.HasPrefix(f[0], "#"):
		case len(f) == 2 && f[0] == "wanted":
			l.wanted = f[1]
		case len(f) == 4 && isSHA256(f[3]):
			l.packages = append(l.packages, lockedPackage{f[0], f[1], f[2], f[3]})
		default:
			return lock{}, fmt.Errorf("line %d is not \"name version architecture sha256\": run \"make image-lock\"", n)
		}
	}
	return l, l.check()
}

func (l lock) check() error {
	if len(l.packages) == 0 {
		return errors.New("the lock lists no packages: run \"make image-lock\"")
	}
	for i, p := range l.packages[1:] {
		if p.name <= l.packages[i].name {
			return fmt.Errorf("%s is out of order or duplicated: run \"make image-lock\"", p.name)
		}
	}
	return nil
}

// matches fails if packages.go has changed since the lock was written.
func (l lock) matches(wanted string) error {
	if l.wanted != wanted {
		return errors.New("the lock does not match the package list in packages.go: run \"make image-lock\"")
	}
	return nil
}

func isSHA256(text string) bool {
	raw, err := hex.DecodeString(text)
	return err == nil && len(raw) == 32
}

// lockOf returns the lock for the archives in dir.
func lockOf(dir, wanted string) (lock, error) {
	debs, err := filepath.Glob(filepath.Join(dir, "*.deb"))
	if err != nil {
		return lock{}, err
	}
	l := lock{wanted: wanted}
	for _, deb := range debs {
		name, version, arch, err := splitArchiveName(filepath.Base(deb))
		if err != nil {
			return lock{}, err
		}
		sum, err := fileSHA256(deb)
		if err != nil {
			return lock{}, err
		}
		l.packages = append(l.packages, lockedPackage{name, version, arch, sum})
	}
	slices.SortFunc(l.packages, func(a, b lockedPackage) int { return strings.Compare(a.name, b.name) })
	if len(l.packages) == 0 {
		return lock{}, errors.New("apt downloaded no package archives")
	}
	return l, l.check()
}

func updateLocks(ctx context.Context, cache string) error {
	for _, board := range slices.Sorted(maps.Keys(variants)) {
		v := variants[board]
		if err := v.updateLock(ctx, v.debs(cache)); err != nil {
			return fmt.Errorf("%s: %w", v.lockPath(), err)
		}
	}
	return nil
}

// updateLock resolves the list in packages.go against the current Debian archive and writes the lock file.
func (v variant) updateLock(ctx context.Context, debs debCache) error {
	l, err := debs.resolve(ctx, v.wanted(), v.packages())
	if err != nil {
		return err
	}
	if err := os.WriteFile(v.lockPath(), []byte(l.String()), 0o644); err != nil {
		return err
	}
	old, err := parseLock(v.lockText())
	if err != nil {
		old = lock{}
	}
	for _, line := range old.changes(l) {
		fmt.Println("image:", line)
	}
	fmt.Printf("image: %s lists %d packages\n", v.lockPath(), len(l.packages))
	return nil
}

// changes returns the differences from l to next, one per line.
func (l lock) changes(next lock) []string {
	before := map[string]string{}
	for _, p := range l.packages {
		before[p.name] = p.version
	}
	var out []string
	for _, p := range next.packages {
		switch was, had := before[p.name]; {
		case !had:
			out = append(out, fmt.Sprintf("new      %s %s", p.name, p.version))
		case was != p.version:
			out = append(out, fmt.Sprintf("changed  %s %s -> %s", p.name, was, p.version))
		}
		delete(before, p.name)
	}
	for _, p := range l.packages {
		if was, gone := before[p.name]; gone {
			out = append(out, fmt.Sprintf("removed  %s %s", p.name, was))
		}
	}
	return out
}

// packageSet returns the packages to build the image from, normally the locked set. Debian's archive keeps only the
// newest version of a package, so a locked version eventually becomes unavailable. A test image then uses the current
// versions and prints a warning; a release (strict) build fails.
func (v variant) packageSet(ctx context.Context, debs debCache, strict bool) (lock, error) {
	l, err := parseLock(v.lockText())
	if err != nil {
		return lock{}, err
	}
	if err := l.matches(v.wanted()); err != nil {
		return lock{}, err
	}
	newer := filepath.Join(debs.dir, "newer-than-"+hashStrings(v.lockText())+".lock")
	if text, err := os.ReadFile(newer); err == nil && !strict {
		return debs.newerSet(ctx, l, string(text))
	}
	err = debs.fetch(ctx, l)
	if err == nil || strict || errors.Is(err, errHashMismatch) {
		return l, err
	}
	now, resolveErr := debs.resolve(ctx, v.wanted(), v.packages())
	if resolveErr != nil {
		return lock{}, errors.Join(err, resolveErr)
	}
	if err := os.WriteFile(newer, []byte(now.String()), 0o644); err != nil {
		return lock{}, err
	}
	return debs.newerSet(ctx, l, now.String())
}

// newerSet parses the set in text, prints how it differs from the locked set, fetches it and returns it.
func (c debCache) newerSet(ctx context.Context, l lock, text string) (lock, error) {
	now, err := parseLock(text)
	if err != nil {
		return lock{}, err
	}
	fmt.Println("image: WARNING: the Debian archive no longer has the locked versions; this image is for tests only:")
	for _, line := range l.changes(now) {
		fmt.Println("image:   ", line)
	}
	fmt.Println("image: WARNING: run \"make image-lock\" and review the changes")
	return now, c.fetch(ctx, now)
}
