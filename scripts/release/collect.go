package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

const (
	licenceFile  = "LICENSE"
	checksumFile = "SHA256SUMS"
)

// nodeFiles maps the release's images and extensions to their sources in the build directory.
func (r release) nodeFiles() map[string]string {
	files := map[string]string{}

	for _, board := range []string{"", "-pi5"} {
		name, dir := "antler-"+r.version+"-arm64"+board, "release-image"+board
		files[name+".img.xz"] = filepath.Join(dir, name+".img.xz")
		files[name+".spdx.json"] = filepath.Join(dir, "antler.spdx.json")
	}

	for _, suffix := range []string{"amd64.tar", "amd64.content.tar", "arm64.tar", "arm64.content.tar"} {
		files["antler-extension-"+r.version+"-"+suffix] = filepath.Join("extension", "antler-"+suffix)
	}

	return files
}

// collect copies the images and the extension to the output directory, and adds the source of their MooseFS.
func (r release) collect() error {
	for name, source := range r.nodeFiles() {
		err := r.add(name, filepath.Join(r.build, source))
		if err != nil {
			return fmt.Errorf("collect %s: %w: run `make release`, which builds it first", name, err)
		}
	}

	return r.writeSource()
}

// add copies a file to the output directory.
func (r release) add(name, source string) error {
	data, err := os.ReadFile(source)
	if err != nil {
		return err
	}

	return writeFiles(r.out, file{name, 0o644, data})
}

// names returns the sorted names of all files in a complete release.
func (r release) names() []string {
	names := append(slices.Collect(maps.Keys(r.nodeFiles())), licenceFile, r.sourceName())

	for _, p := range allPlatforms {
		names = append(names, r.archiveName(p))
		if p.os() == "linux" {
			names = append(names, r.debName(p))
		}
	}

	slices.Sort(names)

	return names
}

// finish adds the licence, and writes the checksums of this version's files that exist, for `sha256sum -c`.
func (r release) finish() error {
	err := r.add(licenceFile, licenceFile)
	if err != nil {
		return err
	}

	var sums []byte

	for _, name := range r.names() {
		path := filepath.Join(r.out, name)

		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}

		if err != nil {
			return err
		}

		sums = fmt.Appendf(sums, "%x  %s\n", sha256.Sum256(data), name)
		fmt.Printf("release: %6.1f MiB  %s\n", float64(len(data))/(1<<20), path)
	}

	return writeFiles(r.out, file{checksumFile, 0o644, sums})
}
