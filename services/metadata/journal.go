package metadata

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/services/mfs/files"
)

// ensureJournal creates the changelog journal if the replica can write through its disks' caches. Otherwise the kernel
// issues a write followed by a flush, and DRBD completes such a flush before the peer has. The journal is unsafe in
// that case, so it is retired, even if the previous active node created it.
func ensureJournal() error {
	if !writesThrough(DataPath) {
		return files.RetireJournal(DataPath)
	}

	err := files.MakeJournal(DataPath)
	if err != nil {
		return err
	}

	err = os.Chown(inData(files.Journal), constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("chown the changelog journal to mfs: %w", err)
	}

	return nil
}

// writesThrough reports whether the device under dir supports FUA or has a write-through cache (sysfs-block in the
// kernel's ABI). If that cannot be determined, it returns false, which selects the slower path.
func writesThrough(dir string) bool {
	var stat unix.Stat_t

	if unix.Stat(dir, &stat) != nil {
		return false
	}

	queue := fmt.Sprintf("/sys/dev/block/%d:%d/queue/", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	fua, _ := os.ReadFile(queue + "fua")
	cache, _ := os.ReadFile(queue + "write_cache")

	return string(fua) == "1\n" || string(cache) == "write through\n"
}
