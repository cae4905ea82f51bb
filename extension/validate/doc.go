// Package validate rejects Talos system extensions that Talos would accept but that would fail on a node.
//
// Talos's own checks (machinery's extensions.Extension.Validate and services.Spec.Validate) accept world-writable
// files, paths such as /usr/localfoo, a manifest without a name, unknown keys, and service dependencies that are never
// satisfied. A node with such an image boots late or never. This package therefore checks the image's contents as
// shipped (a tar stream) against an allowlist, and rejects everything else.
//
// The checks are not specific to Antler: Requirements describes the expected extension.
package validate

import (
	"fmt"

	"antler/api/config"
)

// Requirements describes the expected extension.
type Requirements struct {
	// Name is the name of the extension, its service and the service's directory.
	Name string
	// Arch is the architecture of every program: arm64 or amd64.
	Arch string
	// Kernel is the kernel release of the included modules, or "" if there are none.
	Kernel string
	// Budget is the maximum size of the unpacked root, in bytes.
	Budget int64
}

// Check returns all of the extension's problems as config.Problems, or nil if there are none.
func Check(content []Entry, want Requirements) error {
	c := &checker{Requirements: want, files: map[string]Entry{}}
	for _, entry := range content {
		c.entry(entry)
	}
	c.layout()
	c.links()
	c.manifest()
	c.service()
	c.sbom()
	c.programs()
	c.modules()
	c.udev()
	c.budget()
	if len(c.problems) == 0 {
		return nil
	}
	return c.problems
}

// checker collects problems.
type checker struct {
	Requirements
	files    map[string]Entry
	problems config.Problems
}

func (c *checker) reject(path, hint, reason string, args ...any) {
	c.problems = append(c.problems, config.Problem{Path: path, Reason: fmt.Sprintf(reason, args...), Hint: hint})
}

// Paths in the image.
const (
	manifestFile = "manifest.yaml"
	rootfs       = "rootfs"
)

// root returns the service container's root, and specFile its service definition.
func (c *checker) root() string     { return rootfs + "/usr/local/lib/containers/" + c.Name }
func (c *checker) specFile() string { return rootfs + "/usr/local/etc/containers/" + c.Name + ".yaml" }
func (c *checker) extras() string   { return rootfs + "/usr/lib/modules/" + c.Kernel + "/extras" }
