package daemon

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// heapGrowth is the garbage collection target, as in GOGC. The heap is about 10 MB and grows slowly, so saving memory
// matters more than the extra collections.
const heapGrowth = 50

// mlockOnFault is MLOCK_ONFAULT of mlock2(2): it locks pages as they are faulted in, and reads nothing ahead.
const mlockOnFault = 1

// lockExecutable keeps the resident pages of antlerd's executable from being evicted. Reading them back from a busy
// card can take longer than the lease, and the next antlerd starts from the same pages.
func lockExecutable() error {
	parts, err := executableMappings()
	if err != nil {
		return fmt.Errorf("find the executable's mappings: %w", err)
	}

	for _, part := range parts {
		_, _, errno := unix.Syscall(unix.SYS_MLOCK2, part.StartAddr, part.EndAddr-part.StartAddr, mlockOnFault)
		if errno != 0 {
			return fmt.Errorf("lock the executable in memory: %w", errno)
		}
	}

	return nil
}

// executableMappings returns the memory mappings of this process's executable.
func executableMappings() ([]*procfs.ProcMap, error) {
	self, err := procfs.Self()
	if err != nil {
		return nil, err
	}

	path, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return nil, err
	}

	parts, err := self.ProcMaps()
	if err != nil {
		return nil, err
	}

	parts = slices.DeleteFunc(parts, func(part *procfs.ProcMap) bool { return part.Pathname != path })
	if len(parts) == 0 {
		return nil, errors.New("no mapping of " + path)
	}

	return parts, nil
}
