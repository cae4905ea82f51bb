package moosefs

import (
	"context"
	_ "embed"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"antler/image/sbom"
)

// NoticePath is where Install puts the copyright notice, the source offer and the licence.
const NoticePath = "usr/share/doc/antler-moosefs/copyright"

var (
	//go:embed NOTICE
	notice string
	//go:embed COPYING
	licence string
)

// Install builds the programs for arch, and writes them and their licence below root, in place of Debian's programs.
func Install(ctx context.Context, cache, arch, root string) error {
	built, err := Build(ctx, cache, arch)
	if err != nil {
		return err
	}
	return install(built, root)
}

func install(built, root string) error {
	for _, p := range programs {
		data, err := os.ReadFile(filepath.Join(built, p.path))
		if err != nil {
			return err
		}
		if err := replace(filepath.Join(root, p.path), data, 0o755); err != nil {
			return err
		}
	}
	return replace(filepath.Join(root, NoticePath), []byte(notice+"\n"+licence), 0o644)
}

// replace creates a new file at path, because the old one may be a hard link into a cache.
func replace(path string, data []byte, mode fs.FileMode) error {
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.RemoveAll(path)); err != nil {
		return err
	}
	// Chmod undoes the umask.
	return errors.Join(os.WriteFile(path, data, mode), os.Chmod(path, mode))
}

// SBOM returns the SBOM entry for the programs of an Antler version.
func SBOM(version string) sbom.Patched {
	return sbom.Patched{
		Name: "antler-moosefs", Version: version, License: "GPL-2.0-only",
		Comment: "mfsmaster, mfschunkserver and mfsmount, which replace those of Debian's packages. Licence and source: " + NoticePath + ".",
		Source:  sbom.Debian{Name: "moosefs", Version: DebianVersion, Suite: suite, SHA256: ArchiveSHA256, Comment: "The checksum is that of " + Archive + "."},
	}
}
