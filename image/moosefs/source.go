package moosefs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"antler/image/debian"
)

// The pinned source. Debian's package has no patches of its own, so the upstream archive is all that the build needs.
// That archive stays on the mirrors for as long as any Debian revision of the version does.
const (
	// Version is MooseFS's version, and DebianVersion that of the source package.
	Version       = "4.57.5"
	DebianVersion = Version + "-1"
	// Archive is the file name of the upstream archive, and ArchiveSHA256 its checksum in the source package.
	Archive       = "moosefs_" + Version + ".orig.tar.xz"
	ArchiveSHA256 = "43ba516dad7a340b4a348a29e7977350be66dde82e7afde6479c30ee5e2388b9"
)

// CachedArchive is the path of the upstream archive in the build cache, once a build has run.
const CachedArchive = cacheName + "/" + sourceDir + "/" + Archive

const sourceDir = "source-" + Version

// ownDir is the directory of the source tree to which src is copied.
const ownDir = "antler"

//go:embed patches src
var changes embed.FS

// download returns the path of the verified upstream archive, and downloads it unless it is cached.
func download(ctx context.Context, cache string) (string, error) {
	dir, err := cached(cache, sourceDir, func(dir string) error {
		url := debian.Mirror(suite) + "/pool/main/m/moosefs/" + Archive
		return debian.Download(ctx, url, filepath.Join(dir, Archive), ArchiveSHA256)
	})
	if err != nil {
		return "", fmt.Errorf("%w\nif Debian no longer has MooseFS %s, see docs/develop/moosefs.md", err, Version)
	}
	path := filepath.Join(dir, Archive)
	data, err := os.ReadFile(path)
	if err == nil && fmt.Sprintf("%x", sha256.Sum256(data)) != ArchiveSHA256 {
		err = fmt.Errorf("%s does not have the pinned SHA-256: remove its directory and rebuild", path)
	}
	return path, err
}

// WriteSource creates the directory dir, with MooseFS's patched source and Antler's C files.
func WriteSource(ctx context.Context, cache, dir string) error {
	if err := unpack(ctx, cache, dir); err != nil {
		return err
	}
	return applyChanges(ctx, changes, dir)
}

// unpack extracts the upstream source into the new directory dir.
func unpack(ctx context.Context, cache, dir string) error {
	archive, err := download(ctx, cache)
	if err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return debian.Run(ctx, "tar", "--extract", "--no-same-owner", "--strip-components=1", "--file", archive, "--directory", dir)
}

// applyChanges applies the patches of from to the source tree in dir, and copies the C files of from into it.
func applyChanges(ctx context.Context, from fs.FS, dir string) error {
	patches, err := fs.Glob(from, "patches/*.patch")
	if err != nil {
		return err
	}
	for _, name := range patches {
		text, err := fs.ReadFile(from, name)
		if err != nil {
			return err
		}
		cmd := command(ctx, dir, "patch", "--strip=1", "--fuzz=0", "--forward", "--batch", "--no-backup-if-mismatch")
		cmd.Stdin = bytes.NewReader(text)
		if _, err := output(cmd); err != nil {
			return fmt.Errorf("apply %s: %w", name, err)
		}
	}
	own, err := fs.Sub(from, "src")
	if err != nil {
		return err
	}
	return os.CopyFS(filepath.Join(dir, ownDir), own)
}
