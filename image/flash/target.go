package flash

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// target is the file or disk that receives the image.
type target struct {
	path string
	disk bool
	// size is the disk's size, or the size to give the file, in bytes.
	size int64
}

// inspect runs all checks on the target before anything is written. root is "/" except in tests.
func inspect(root, path string, need, fileSize int64, erase bool) (*target, error) {
	if !disksSupported && namesDevice(path) {
		return nil, unsupportedDisk(path)
	}

	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return newFile(path, need, fileSize)
	}

	if err != nil {
		return nil, fmt.Errorf("inspect %s: %w", path, err)
	}

	switch {
	case info.Mode().IsRegular():
		if !erase {
			return nil, fmt.Errorf("%s already exists: add --erase to overwrite it", path)
		}

		if fileSize == 0 {
			fileSize = max(info.Size(), need)
		}

		return newFile(path, need, fileSize)
	case info.Mode()&fs.ModeDevice == 0 || info.Mode()&fs.ModeCharDevice != 0:
		return nil, fmt.Errorf("%s is neither a disk nor a file", path)
	case fileSize != 0:
		return nil, fmt.Errorf("%s is a disk: --size applies only to files", path)
	}

	return inspectDisk(root, path, need, erase)
}

func newFile(path string, need, size int64) (*target, error) {
	// A missing path below /dev is most likely a mistyped device name, so do not create a file there.
	if strings.HasPrefix(filepath.Clean(path), "/dev/") {
		return nil, fmt.Errorf("%s does not exist: see `lsblk` for the name of the card", path)
	}

	if size != 0 && size < need {
		return nil, fmt.Errorf("%s would have %d MiB, but the image needs %d MiB: give a larger --size", path, size>>20, need>>20)
	}

	return &target{path: path, size: max(size, need)}, nil
}

// devicePath matches the names of disks on macOS (/dev/rdisk4) and Windows (\\.\PhysicalDrive1, E:), with forward
// slashes. The prefix \\?\ also introduces long file names, so only its device forms match.
var devicePath = regexp.MustCompile(`(?i)^(/dev/.*|//\./.*|//\?/(PhysicalDrive.*|Volume[^/]*/?)|(//\?/)?[a-z]:/?)$`)

// namesDevice reports whether path names a device rather than a file, whether or not the device exists.
func namesDevice(path string) bool { return devicePath.MatchString(strings.ReplaceAll(path, `\`, "/")) }

// unsupportedDisk is the error for a disk target on a system other than Linux.
func unsupportedDisk(path string) error {
	return fmt.Errorf("flash %s: antlerctl writes to a disk only on Linux: give a file such as n1.img as the target, "+
		"then write that file to the card with Raspberry Pi Imager (\"Use custom\")", path)
}

// checkNotAnInput refuses a target that is one of the inputs, which opening the target would truncate.
func checkNotAnInput(target string, inputs ...string) error {
	for _, input := range inputs {
		if sameFile(target, input) {
			return fmt.Errorf("%s is both an input and the target: choose another target", input)
		}
	}

	return nil
}

func sameFile(a, b string) bool {
	first, errA := os.Stat(a)
	second, errB := os.Stat(b)

	return errA == nil && errB == nil && os.SameFile(first, second)
}
