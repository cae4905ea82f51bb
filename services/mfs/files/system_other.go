//go:build !linux

package files

import (
	"errors"
	"os"
)

// Only nodes, which run Linux, need these calls. On macOS and Windows, antlerctl uses this package to receive a backup
// through Stage.

// FreeSpace is not supported on this system.
func FreeSpace(string) (int64, error) { return 0, errors.ErrUnsupported }

func dropCache(*os.File) error { return errors.ErrUnsupported }

func renameNoReplace(_, _ string) error { return errors.ErrUnsupported }

func accessOf(string) (fileAccess, error) { return fileAccess{}, errors.ErrUnsupported }
