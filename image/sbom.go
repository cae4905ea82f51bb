package main

import (
	"os"
	"path/filepath"

	"antler/image/moosefs"
	"antler/image/sbom"
)

// writeSBOM writes the image's SBOM: the locked Debian packages, MooseFS, Antler's programs and k3s.
func (b build) writeSBOM(set lock) error {
	doc := b.thirdPartySBOM(set)
	files := []string{filepath.Join(b.out, "init")}
	for _, name := range programs {
		files = append(files, filepath.Join(b.bin, name))
	}
	for _, file := range files {
		if err := doc.AddProgram(file, b.version); err != nil {
			return err
		}
	}
	text, err := doc.Encode()
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(b.out, "antler.spdx.json"), text, 0o644)
}

// thirdPartySBOM returns an SBOM with the third-party components.
func (b build) thirdPartySBOM(set lock) *sbom.Document {
	doc := sbom.New("antler-image", b.version, "arm64", buildTime())
	for _, p := range set.packages {
		doc.AddDebian(sbom.Debian{
			Name: p.name, Version: p.version, Suite: suite, Arch: p.arch, SHA256: p.sha256,
			Comment: "Licence and copyright: usr/share/doc/" + p.name + "/copyright in the image. What an appliance has no use for was removed.",
		})
	}
	doc.AddPatched(moosefs.SBOM(b.version))
	if b.k3s.enabled() {
		doc.AddPrebuilt(sbom.Prebuilt{
			Name: "k3s", Version: b.k3s.version, License: "Apache-2.0", SHA256: b.k3s.sha256,
			Comment: "Given to the build with this version and SHA-256. It packs other programs, which are not listed here.",
		})
	}
	if b.k3s.enabled() && b.k3s.ca == "" {
		doc.AddPrebuilt(publicCAsEntry())
	}
	return doc
}
