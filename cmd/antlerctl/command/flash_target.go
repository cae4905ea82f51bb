package command

import (
	"bytes"
	"fmt"
	"os"
)

// checkFlashTarget refuses a file target that --erase cannot have been meant for: the image itself, or a file with
// keys, as after swapping two arguments.
func checkFlashTarget(image, target string) error {
	// Every disk image is larger, and every configuration file is smaller.
	const maxKeyFileSize = 16 << 20

	// The flash package reports a target that it cannot inspect.
	info, _ := os.Stat(target)
	if info == nil || !info.Mode().IsRegular() {
		return nil
	}

	if source, err := os.Stat(image); err == nil && os.SameFile(source, info) {
		return fmt.Errorf("%s is the image itself: specify a disk or another file as the target", target)
	}

	if info.Size() > maxKeyFileSize {
		return nil
	}

	raw, err := os.ReadFile(target)
	if err != nil {
		return fmt.Errorf("inspect the target: %w", err)
	}

	if bytes.Contains(raw, []byte("PRIVATE KEY")) {
		return fmt.Errorf("%s contains a private key: specify a disk or another file as the target, and a node's file with --node-config", target)
	}

	return nil
}
