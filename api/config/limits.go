package config

import (
	"fmt"
	"io"
	"os"
)

// Limits of all configuration files. docs/limits.md states them.
const (
	// MaxFileSize is the maximum size of a file, in bytes.
	MaxFileSize = 1 << 20
	// MaxNodes is the maximum number of nodes. Every node's file lists all of them.
	MaxNodes = 500
	// MaxListLength is the maximum number of entries in any other list.
	MaxListLength = 1000
	// MaxProblems is the maximum number of problems that an error lists.
	MaxProblems = 20
)

// ListLimit returns the maximum length of a list whose field has the `form` tag.
func ListLimit(form string) int {
	if form == formMembers {
		return MaxNodes
	}

	return MaxListLength
}

// ErrTooLarge is returned for a file of more than MaxFileSize bytes.
var ErrTooLarge = fmt.Errorf("the file is too large for a configuration: the limit is %d MiB", MaxFileSize>>20)

// ReadFile reads a configuration file of any kind. It stops at MaxFileSize, so a disk image that is named by mistake
// is never loaded into memory.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	raw, err := io.ReadAll(io.LimitReader(file, MaxFileSize+1))
	if err != nil {
		return nil, err
	}

	if len(raw) > MaxFileSize {
		return nil, fmt.Errorf("%s: %w", path, ErrTooLarge)
	}

	return raw, nil
}
