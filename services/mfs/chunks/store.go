// Package chunks reads the directory of a MooseFS chunkserver and the chunk table of a metadata file, and compares the
// two. It modifies neither.
package chunks

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// idFile holds the metadata ID. mfschunkserver writes it when it first registers, and then refuses every other master
// (hdd_setmetaid in hddspacemgr.c).
const idFile = ".metaid"

// searchDepth is how far below the root Find looks. Debian's data directory, /var/lib/mfs, has depth 3.
const searchDepth = 4

var (
	// subfolderName matches the 256 directories over which a store spreads its files.
	subfolderName = regexp.MustCompile(`^[0-9A-F]{2}$`)
	// fileName matches a chunk file (hdd_check_filename in hddspacemgr.c).
	fileName = regexp.MustCompile(`^chunk_([0-9A-F]{16})_([0-9A-F]{8})\.mfs$`)
)

// File is a copy of a chunk, or a part of an erasure-coded one.
type File struct {
	// ID has the number of the part in its highest byte.
	ID      uint64
	Version uint32
}

// Find returns the chunkserver's directory that is nearest to root. It follows no links below root.
func Find(root string) (string, error) {
	level := []string{root}

	for range searchDepth + 1 {
		var found, next []string

		for _, dir := range level {
			entries, err := os.ReadDir(dir)
			if err != nil {
				return "", err
			}

			for _, entry := range entries {
				switch {
				case entry.IsDir():
					next = append(next, filepath.Join(dir, entry.Name()))
				case entry.Name() == idFile && entry.Type().IsRegular():
					found = append(found, dir)
				}
			}
		}

		switch len(found) {
		case 0:
			level = next
		case 1:
			return found[0], nil
		default:
			return "", fmt.Errorf("it has several chunk directories (%q), but only one can be used", found)
		}
	}

	return "", errors.New("it has no MooseFS chunk directory: none has the file " + idFile)
}

// MetadataID returns the ID of the file system that the directory belongs to, or 0 if it names none.
func MetadataID(dir string) (uint64, error) {
	path := filepath.Join(dir, idFile)
	content, err := os.ReadFile(path)

	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0, nil
	case err != nil:
		return 0, err
	case len(content) != 8:
		return 0, fmt.Errorf("%s is damaged: it has %d bytes instead of 8", path, len(content))
	}

	return binary.BigEndian.Uint64(content), nil
}

// Subfolders returns the paths of the directories in dir that hold chunk files.
func Subfolders(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)

	var paths []string

	for _, entry := range entries {
		if entry.IsDir() && subfolderName.MatchString(entry.Name()) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}

	return paths, err
}

// Walk calls each for every chunk file in dir. It reads only their names.
func Walk(dir string, each func(File) error) error {
	subfolders, err := Subfolders(dir)
	if err != nil {
		return err
	}

	for _, subfolder := range subfolders {
		entries, err := os.ReadDir(subfolder)
		if err != nil {
			return err
		}

		for _, entry := range entries {
			match := fileName.FindStringSubmatch(entry.Name())
			if match == nil {
				continue
			}

			// The pattern admits only valid numbers.
			id, _ := strconv.ParseUint(match[1], 16, 64)
			version, _ := strconv.ParseUint(match[2], 16, 32)

			if err := each(File{ID: id, Version: uint32(version)}); err != nil {
				return err
			}
		}
	}

	return nil
}
