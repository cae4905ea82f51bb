package main

import (
	"slices"
	"strings"
)

// A rule lists what the packages at and below a directory may import, besides api/ and each other.
type rule struct {
	dir   string
	allow []string
}

// libraries hold no controller state that other services depend on, so every service may import them.
var libraries = []string{"services/volume", "services/mfs", "services/eventlog", "services/timing", "services/host"}

// rules are matched in order; the first one whose directory contains the package applies. CONTRIBUTING.md has the
// same rules as a table.
var rules = []rule{
	{"api", nil},
	{"cmd/antlerd", []string{"services/daemon", "services/platform", "services/host"}},
	{"cmd/antlerctl", []string{"image/flash", "services/mfs/files"}},
	// The kernel runs antler-fence as DRBD's fence-peer handler.
	{"cmd/antler-fence", []string{"services/replication/handler"}},

	{"services/daemon", []string{"services"}},
	// The API passes on the value types and errors of the authority and of the appliance's upgrades.
	{"services/server", withLibraries("services/operations", "services/health", "services/authority",
		"services/platform/appliance/upgrade", "image/slots")},
	{"services/operations", withLibraries("services/health", "services/authority")},
	// The raft engine stores the authority's log, and proposes entries to it.
	{"services/raftengine", withLibraries("services/authority/fsm", "services/authority/consensus")},
	// The appliance reads and writes the on-card format, and a trial boot applies the health rules.
	{"services/platform/appliance", withLibraries("services/health", "image/layout", "image/slots", "image/verity")},
	// The extension service runs antlerd as a containerd task.
	{"services/platform/talos", withLibraries("services/containers")},
	{"services/volume", []string{"services/host"}},
	{"services/mfs", []string{"services/host"}},
	{"services/eventlog", []string{"services/host"}},
	{"services/timing", []string{"services/host"}},
	{"services/host", nil},

	// The test harness for MooseFS queries the master and prepares its files.
	{"image/moosefs/testcluster", []string{"image", "services/mfs"}},
	{"image", nil},
	{"extension", []string{"image"}},
	// Tests and tools may import any package.
	{"qemu-tests", []string{"services", "image"}},
	{"scripts", []string{"services", "cmd", "image/licences", "image/moosefs"}},
}

func withLibraries(dirs ...string) []string { return slices.Concat(dirs, libraries) }

// ruleFor returns the rule of a package. A service without its own rule may import only the libraries, and any other
// package without one only api/.
func ruleFor(pkg string) rule {
	for _, r := range rules {
		if within(pkg, r.dir) {
			return r
		}
	}

	if rest, ok := strings.CutPrefix(pkg, "services/"); ok {
		service, _, _ := strings.Cut(rest, "/")

		return rule{"services/" + service, libraries}
	}

	return rule{dir: pkg}
}

// allowed reports whether pkg may import imported. Both are relative to the module's root.
func allowed(pkg, imported string) bool {
	// The state machine is audited on its own, so it depends on nothing but constants.
	if pkg == "services/authority/fsm" {
		return imported == "api/constants"
	}

	r := ruleFor(pkg)

	return slices.ContainsFunc(append([]string{"api", r.dir}, r.allow...), func(dir string) bool { return within(imported, dir) })
}

func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }
