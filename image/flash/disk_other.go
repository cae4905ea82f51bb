//go:build !linux

package flash

import "os"

// disksSupported is false because the checks that a disk is whole and unused need Linux's sysfs.
const disksSupported = false

func inspectDisk(_, path string, _ int64, _ bool) (*target, error) { return nil, unsupportedDisk(path) }

// dropCaches does nothing: the target is a file, so there is no card to verify.
func dropCaches(*os.File, bool) {}
