package drbd

import (
	"bytes"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"antler/api/resources"
)

// ProcPath is the file in which the kernel reports its DRBD version.
const ProcPath = "/proc/drbd"

// Module represents the DRBD kernel module. All Drivers on a node share one, because it holds their locks.
type Module struct {
	path    string
	version atomic.Pointer[resources.DRBDVersion]

	// resumeLock serializes resuming I/O on DRBD 8.4. drainLock is held by a command that waits for in-flight I/O. See
	// FencePeerAndResume.
	resumeLock, drainLock *semaphore.Weighted
	// resumeDeferred is true if resuming I/O was left to the handler's exit code, which may still be pending. It is
	// guarded by resumeLock.
	resumeDeferred bool

	// mu makes changes of DRBD 9's quorum option atomic with the checks that they depend on. peerChecks counts the
	// calls of PeerUpToDate, each of which makes writes require both replicas.
	mu         sync.Mutex
	peerChecks uint64
}

// NewModule returns a Module that reads its version from path, normally ProcPath.
func NewModule(path string) *Module {
	return &Module{path: path, resumeLock: semaphore.NewWeighted(1), drainLock: semaphore.NewWeighted(1)}
}

// Version returns the module's version. It assumes 8.4 until the module is loaded, and then caches the result.
func (m *Module) Version() resources.DRBDVersion {
	if v := m.version.Load(); v != nil {
		return *v
	}

	content, err := os.ReadFile(m.path)
	if err != nil {
		return resources.DRBD84
	}

	v := parseVersion(content)
	m.version.Store(&v)

	return v
}

// parseVersion parses a first line such as "version: 9.2.14 (api:2/proto:118-122)".
func parseVersion(content []byte) resources.DRBDVersion {
	first, _, _ := bytes.Cut(content, []byte("\n"))

	number, found := strings.CutPrefix(string(first), "version: ")
	if found && strings.HasPrefix(number, "9.") {
		return resources.DRBD9
	}

	return resources.DRBD84
}

// IsDRBD9 reports whether the kernel has DRBD 9.
func (d Driver) IsDRBD9() bool { return d.Module.Version() == resources.DRBD9 }
