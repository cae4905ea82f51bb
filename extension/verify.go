package main

import (
	_ "embed"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"

	"antler/extension/validate"
)

//go:embed service/antler.yaml
var service []byte

// rules stop udev from opening DRBD devices, and are the same as on the appliance. The rules of drbd-utils do not, and
// they make udev run drbdadm, which a Talos host lacks.
//
//go:embed udev/61-antler-drbd.rules
var rules []byte

// budget limits the size of the unpacked root. A node reads it into memory at boot, and the smallest nodes have 1 GiB.
const budget = 64 << 20

func (b build) requirements(arch string) validate.Requirements {
	return validate.Requirements{Name: extension, Arch: arch, Kernel: b.kernel(), Budget: budget}
}

// manifest returns the extension's manifest.yaml, which Talos displays.
func (b build) manifest() ([]byte, error) {
	description := "A highly available MooseFS master, chunkservers and mounts."
	if b.modules != "" {
		description += " With DRBD for the kernel " + b.kernel() + "."
	}
	return yaml.Marshal(extensions.Manifest{
		Version: "v1alpha1",
		Metadata: extensions.Metadata{
			Name: extension, Version: b.tag(), Author: "The Antler authors", Description: description,
			// The behavior of extension services that Antler relies on was observed on Talos 1.13.
			Compatibility: extensions.Compatibility{Talos: extensions.Constraint{Version: ">= v1.13.0"}},
		},
	})
}

// verify checks the packed extension against Antler's rules and Talos's own, and returns its size by component.
func (b build) verify(s stage, content string) (map[string]int64, error) {
	file, err := os.Open(content)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	entries, err := validate.Read(file)
	if err != nil {
		return nil, err
	}
	sizes := validate.Sizes(entries, componentOf)
	if err := validate.Check(entries, b.requirements(s.arch)); err != nil {
		return nil, fmt.Errorf("the extension is %w\n%s", err, sizeTable(sizes))
	}
	loaded, err := extensions.Load(s.to)
	if err != nil {
		return nil, fmt.Errorf("load the extension with the Talos library: %w", err)
	}
	err = loaded.Validate(extensions.WithValidateContents(), extensions.WithValidateConstraints())
	if err != nil {
		return nil, fmt.Errorf("validate the extension with the Talos library: %w", err)
	}
	return sizes, nil
}

// componentOf returns the row of the size table to which a file belongs.
func componentOf(path string) string {
	path = strings.TrimPrefix(path, "rootfs/")
	inner := strings.TrimPrefix(path, serviceRoot+"/")
	base := inner[strings.LastIndex(inner, "/")+1:]
	switch {
	case strings.HasPrefix(inner, "usr/bin/antler"):
		return "antler"
	case strings.HasPrefix(path, "usr/lib/modules/"):
		return "kernel modules"
	case strings.HasPrefix(base, "mfs"):
		return "MooseFS"
	case strings.HasPrefix(base, "drbd"):
		return "drbd-utils"
	case strings.Contains(base, ".so"):
		return "libraries"
	case strings.HasPrefix(inner, "usr/share/doc/"):
		return "licences"
	case strings.HasPrefix(inner, "usr/bin/"), strings.HasPrefix(inner, "usr/sbin/"):
		return "disk tools, shell"
	}
	return "other"
}

// sizeTable formats the sizes, largest first.
func sizeTable(sizes map[string]int64) string {
	var b strings.Builder
	var total int64
	names := slices.SortedFunc(maps.Keys(sizes), func(x, y string) int { return int(sizes[y] - sizes[x]) })
	for _, name := range names {
		total += sizes[name]
		fmt.Fprintf(&b, "%8.2f MiB  %s\n", mib(sizes[name]), name)
	}
	fmt.Fprintf(&b, "%8.2f MiB  total (budget %.0f MiB)\n", mib(total), mib(budget))
	return b.String()
}

func mib(bytes int64) float64 { return float64(bytes) / (1 << 20) }

// report prints the digest and sizes of each image.
func report(w io.Writer, out string, images []image) error {
	for _, built := range images {
		_, err := fmt.Fprintf(w, "extension: %s %s, %.2f MiB compressed\n%s", built.arch, built.digest, mib(built.size), sizeTable(built.sizes))
		if err != nil {
			return err
		}
	}
	_, err := fmt.Fprintf(w, "extension: passed Antler's and Talos's validation; the OCI layout is in %s/oci\n", out)
	return err
}
