package metadata

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"antler/api/constants"
	"antler/services/mfs/files"
)

// makeJournal makes the changelog's where the replica can write through its disks' caches. Elsewhere the
// kernel writes, and flushes after that: DRBD answers such a flush before the other replica has done it. So there
// must be none, though the node that served before may have made one.
func makeJournal() error {
	if !writesThrough(DataPath) {
		return files.RetireJournal(DataPath)
	}

	err := files.MakeJournal(DataPath)
	if err != nil {
		return err
	}

	err = os.Chown(inData(files.Journal), constants.MFSUser, constants.MFSUser)
	if err != nil {
		return fmt.Errorf("give the changelog's journal to mfs: %w", err)
	}

	return nil
}

// writesThrough looks at the queue of the device below a directory: sysfs-block in the kernel's ABI. What
// can't be seen is taken for the slower kind.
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
