package main

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"antler/image/licences"
	"antler/image/moosefs"
	"antler/image/sbom"
)

// sbomFile is where Talos looks for an extension's SBOM, which `talosctl get sbom` shows.
const sbomFile = "usr/local/share/spdx/" + extension + ".spdx.json"

// sbom returns the extension's SBOM. packages has a "name version" line for every unpacked package, because nothing
// records which package a library came from.
func (b build) sbom(arch, packages string) ([]byte, error) {
	// Like the extension's files, the SBOM has no timestamp.
	doc := sbom.New("antler-extension", b.tag(), arch, time.Unix(0, 0))
	for line := range strings.Lines(packages) {
		name, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		doc.AddDebian(sbom.Debian{
			Name: name, Version: version, Suite: suite,
			Comment: "Licence and copyright: " + filepath.Join(serviceRoot, "usr/share/doc", name, "copyright") +
				". The extension has the programs it needs of it, and their libraries.",
		})
	}
	doc.AddPatched(moosefs.SBOM(b.version))
	if b.modules != "" {
		doc.AddPrebuilt(sbom.Prebuilt{Name: "drbd.ko", Version: b.kernel(), License: "GPL-2.0-only", Comment: "The kernel's modules for DRBD, of that release."})
	}
	for _, name := range antlerPrograms {
		if err := doc.AddProgram(b.program(arch, name), b.version); err != nil {
			return nil, err
		}
	}
	return doc.Encode()
}

// addLicences adds the licence texts of the Go modules in Antler's programs.
func (b build) addLicences(ctx context.Context, s stage) error {
	var paths []string
	for _, name := range antlerPrograms {
		paths = append(paths, b.program(s.arch, name))
	}
	texts, err := licences.Collect(ctx, "go", paths...)
	if err != nil {
		return err
	}
	return put(filepath.Join(s.service(), "usr/share/doc/antler", licences.File), texts, 0o644)
}
