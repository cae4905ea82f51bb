package main

import (
	"errors"
	"fmt"
	"path/filepath"
)

// forbiddenPrograms must not be in the image, whichever package provides them: remote access other than the API and
// the console, and interpreters that Antler does not need.
var forbiddenPrograms = []string{"python*", "perl*", "ssh", "sshd", "ssh-*", "sftp", "dropbear*", "telnetd", "inetd*"}

// checkForbiddenPrograms returns an error for each forbidden program in the root.
func checkForbiddenPrograms(root string) error {
	var errs []error
	for _, dir := range []string{"bin", "sbin", "lib/openssh"} {
		for _, pattern := range forbiddenPrograms {
			found, err := filepath.Glob(filepath.Join(root, "usr", dir, pattern))
			if err != nil {
				return err
			}
			for _, path := range found {
				errs = append(errs, fmt.Errorf("%s must not be in the image: prune it (packages.go), or omit its package", path[len(root):]))
			}
		}
	}
	return errors.Join(errs...)
}
