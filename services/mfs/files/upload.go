package files

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// uploadPrefix begins the name of a backup directory that was uploaded for an import.
const uploadPrefix = "import-"

// IsUpload reports whether the name of a source is one that KeepUpload returns.
func IsUpload(source string) bool { return strings.Contains(source, "/"+backupPrefix+uploadPrefix) }

// KeepUpload stores the files that receive adds as a backup in dir, and returns its name as a source of the node. It
// replaces an earlier upload of the same version. Calls must not overlap.
func KeepUpload(node, dir string, receive func(add func(file string, chunk []byte) error) error) (source string, err error) {
	unfinished := filepath.Join(dir, ".upload")

	stage, err := NewStage(unfinished)
	if err != nil {
		return "", err
	}

	defer func() { _ = os.RemoveAll(unfinished) }() // so does the next upload

	receiveErr := receive(stage.Add)
	staged, err := stage.Close()

	switch {
	case receiveErr != nil:
		return "", receiveErr
	case err != nil:
		return "", err
	case staged.Problem != "":
		return "", errors.New(staged.Problem)
	}

	name := fmt.Sprintf("%s%016X-%d", uploadPrefix, staged.ID, staged.Version)
	kept := filepath.Join(dir, name)

	return node + "/" + backupPrefix + name, errors.Join(os.RemoveAll(kept), os.Rename(unfinished, kept), syncPath(dir))
}

// ReadWhole is ReadSource for a directory that must have one file system's metadata, without a gap.
func ReadWhole(dir string) (Source, error) {
	if _, err := os.ReadDir(dir); err != nil {
		return Source{}, err
	}

	stored, err := ReadStored(dir, false)
	if err != nil {
		return Source{}, err
	}

	if stored.Problem != "" {
		return Source{}, errors.New(stored.Problem)
	}

	source, err := ReadSource(dir)
	if err == nil && source.Problem != "" {
		err = errors.New(source.Problem)
	}

	return source, err
}

// Unclean reports whether the source is the directory of a metalogger, or of a master that is running or has crashed.
// A master renames its metadata file to metadata.mfs when it stops. A backup has neither a lock nor a changelog 0.
func (s *Source) Unclean() bool {
	if version, _ := ImageVersion(filepath.Join(s.Path, "metadata.mfs")); version == s.Version {
		return false
	}

	for _, name := range []string{".mfsmaster.lock", "changelog.0.mfs", "metadata_ml.mfs.back"} {
		if _, err := os.Stat(filepath.Join(s.Path, name)); err == nil {
			return true
		}
	}

	return false
}
