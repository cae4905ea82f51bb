package main

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"antler/image/debian"
)

// variant describes one build of the image. Variants differ in the kernel and the settings that depend on it.
type variant struct {
	// board names the board that needs this variant, as in "make image-release BOARD=pi5". It is "" for the default
	// image.
	board string
	// kernelSuite is the Debian suite that provides the kernel, or "" for the suite of all other packages.
	kernelSuite string
	// extraPackages satisfy dependencies of this kernel for which apt would otherwise choose other packages.
	extraPackages []string
	// trees are the device trees of the boards whose drivers the build checks.
	trees []string
	// early are the modules that the initrd loads on every machine. A Raspberry Pi loads earlyPi before them.
	early, earlyPi []string
	// latePi are the modules that a Raspberry Pi loads from the root.
	latePi []string
	// bootSize is the size of the boot partition, and bootBudget limits its contents in a new image. Both are in MiB.
	bootSize   int64
	bootBudget float64
}

// piTrees are the device trees of the boards that every variant supports.
var piTrees = []string{"bcm2711-rpi-4-b", "bcm2837-rpi-3-b", "bcm2837-rpi-3-b-plus"}

var variants = map[string]variant{
	"": {
		trees: piTrees,
		early: slices.Concat(hashModules, bootModules), earlyPi: piModules, latePi: piRootModules,
		bootSize: 128, bootBudget: 52, // includes one slot's entry of up to 46 MiB
	},
	// The kernel of the Debian release has no driver for the SD card of a Raspberry Pi 5. This variant also supports
	// the other boards, because a mixed cluster needs a single image.
	"pi5": {
		board:       "pi5",
		kernelSuite: suite + "-backports",
		// apt would otherwise choose dracut as the initrd generator, which is larger and equally unused.
		extraPackages: []string{"initramfs-tools"},
		trees:         slices.Concat(piTrees, []string{"bcm2712-rpi-5-b", "bcm2712-d-rpi-5-b"}),
		early:         bootModules, earlyPi: slices.Concat(piModules, pi5Modules), latePi: slices.Concat(piRootModules, pi5RootModules),
		// The kernel is 50 MiB and grows with each version. The partition fits two of the largest bootable kernels
		// (package upgrade).
		bootSize: 192, bootBudget: 70,
	},
}

func variantFor(board string) (variant, error) {
	v, known := variants[board]
	if !known {
		names := slices.Sorted(maps.Keys(variants))
		return variant{}, fmt.Errorf("no image variant for board %q: use one of %s, or omit the board for the default image", board, strings.Join(names[1:], ", "))
	}
	return v, nil
}

// suffix returns the suffix of the variant's file names.
func (v variant) suffix() string {
	if v.board == "" {
		return ""
	}
	return "-" + v.board
}

// packages returns the common package list with the variant's kernel. Everything else comes from the main suite,
// including the kernel's dependencies where possible.
func (v variant) packages() []string {
	all := slices.Clone(packages)
	at := slices.Index(all, kernelPackage)
	if v.kernelSuite != "" {
		all[at] += "/" + v.kernelSuite
	}
	return slices.Insert(all, at+1, v.extraPackages...)
}

// debs returns the package cache with the variant's apt sources.
func (v variant) debs(cache string) debCache {
	sources := debian.Sources(suite, components)
	if v.kernelSuite != "" {
		sources = debian.Backports(sources, suite, components)
	}
	return debCache{dir: filepath.Join(cache, "debs"), sources: sources}
}
