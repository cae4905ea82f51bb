package main

import (
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const debControl = `Package: antlerctl
Version: %s
Architecture: %s
Maintainer: Antler maintainers
Installed-Size: %d
Section: admin
Priority: optional
Description: command-line client for Antler clusters
 Antler makes the MooseFS file system highly available. antlerctl generates a
 cluster's configuration, writes its cards, and inspects and operates it.
`

// debFiles lays out the Debian package. All licence texts go into the copyright file, the only documentation that
// minimal systems install.
func debFiles(program file, licence []byte, share []file) []file {
	files := []file{{"bin/antlerctl", program.mode, program.data}, {"share/doc/antlerctl/copyright", 0o644, licence}}

	for _, f := range below("share", share) {
		if strings.HasPrefix(f.name, "share/man/") {
			f.name, f.data = f.name+".gz", gzipped(f.data)
		}

		// Debian's zsh searches site-functions only below /usr/local.
		f.name = strings.Replace(f.name, "zsh/site-functions", "zsh/vendor-completions", 1)
		files = append(files, f)
	}

	return below("usr", files)
}

// tagged splits the output of `git describe` into the tag's number, its pre-release part and the rest.
var tagged = regexp.MustCompile(`^v?(\d+(?:\.\d+)+)(?:-((?:alpha|beta|rc)[.\d]*))?(?:[-+](.+))?$`)

// debVersion converts a version so that dpkg orders it correctly (deb-version(7)): a pre-release before its release,
// and later commits after it. A version without a tag sorts by date, before every release.
func debVersion(version string, date time.Time) string {
	dots := strings.NewReplacer("-", ".", "_", ".")

	parts := tagged.FindStringSubmatch(version)
	if parts == nil {
		return "0~git" + date.Format("20060102150405") + "." + dots.Replace(version)
	}

	converted := parts[1]
	if parts[2] != "" {
		converted += "~" + parts[2]
	}

	if parts[3] != "" {
		converted += "+" + dots.Replace(parts[3])
	}

	return converted
}

// debName returns the package's file name. It has the same version as the other files' names.
func (r release) debName(p platform) string {
	return "antlerctl_" + r.version + "_" + p.arch() + ".deb"
}

func (r release) writeDeb(ctx context.Context, p platform, files []file) error {
	tree, err := os.MkdirTemp("", "antlerctl-deb-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(tree) }()

	var (
		sums []byte
		kib  int
	)

	for _, f := range files {
		sums = fmt.Appendf(sums, "%x  %s\n", md5.Sum(f.data), f.name)
		kib += (len(f.data) + 1023) / 1024
	}

	control := fmt.Appendf(nil, debControl, debVersion(r.version, r.date), p.arch(), kib)

	err = writeFiles(tree, append(files, file{"DEBIAN/control", 0o644, control}, file{"DEBIAN/md5sums", 0o644, sums})...)
	if err != nil {
		return err
	}

	err = openDirectories(tree)
	if err != nil {
		return err
	}

	// Every dpkg reads gzip, whereas the default compression depends on the distribution that builds the package.
	cmd := exec.CommandContext(ctx, "dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", tree, filepath.Join(r.out, r.debName(p)))
	cmd.Env = append(os.Environ(), fmt.Sprint("SOURCE_DATE_EPOCH=", r.date.Unix()))
	cmd.Stderr = os.Stderr

	err = cmd.Run()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%w: install dpkg, or leave Linux out of PLATFORMS", err)
	}

	return err
}

// openDirectories gives all directories of the package mode 0755, whatever the umask.
func openDirectories(tree string) error {
	return filepath.WalkDir(tree, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}

		return os.Chmod(path, 0o755)
	})
}
