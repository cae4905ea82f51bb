package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"antler/image/moosefs"
)

// moosefsSources are the files and directories of the repository that build Antler's MooseFS programs.
var moosefsSources = []string{
	licenceFile, "docs/develop/moosefs.md", "go.mod", "go.sum", "image/debian", "image/moosefs", "image/sbom", "scripts/install-packages",
}

func (r release) sourceDir() string { return "antler-moosefs-source-" + r.version }

func (r release) sourceName() string { return r.sourceDir() + ".tar.gz" }

// writeSource writes the corresponding source of the MooseFS programs, as the GPL requires. The upstream archive is at
// its place in the build cache, so the programs can be built after Debian has dropped it.
func (r release) writeSource() error {
	upstream, err := os.ReadFile(filepath.Join(r.build, "cache", moosefs.CachedArchive))
	if err != nil {
		return fmt.Errorf("collect MooseFS's source: %w: run `make release`, which downloads it first", err)
	}

	files := []file{{path.Join("build/cache", moosefs.CachedArchive), 0o644, upstream}}

	for _, source := range moosefsSources {
		err := filepath.WalkDir(source, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}

			mode := fs.FileMode(0o644)
			if path.Dir(name) == "scripts" {
				mode = 0o755
			}

			data, err := os.ReadFile(name)
			files = append(files, file{name, mode, data})

			return err
		})
		if err != nil {
			return err
		}
	}

	data, err := packTarGz(below(r.sourceDir(), files), r.date)
	if err != nil {
		return err
	}

	return writeFiles(r.out, file{r.sourceName(), 0o644, data})
}
