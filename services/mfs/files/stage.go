package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"time"
)

// Stage collects the files of a source in a staging directory.
type Stage struct {
	dir  string
	file *os.File
	name string
}

// NewStage returns a Stage in dir, which it creates or empties.
func NewStage(dir string) (*Stage, error) {
	err := os.RemoveAll(dir)
	if err == nil {
		err = os.MkdirAll(dir, 0o700)
	}

	if err != nil {
		return nil, fmt.Errorf("stage metadata: %w", err)
	}

	return &Stage{dir: dir}, nil
}

// stagedName matches the file names that Fetch produces. Add rejects all others.
var stagedName = regexp.MustCompile(`^(metadata\.mfs\.back|changelog\.[0-9]+\.mfs)$`)

// Add appends a chunk to the named file. A new name finishes the previous file.
func (s *Stage) Add(name string, chunk []byte) error {
	if !stagedName.MatchString(name) {
		return fmt.Errorf("stage metadata: unexpected file name %q", name)
	}

	if name != s.name {
		err := s.finish()
		if err != nil {
			return err
		}

		s.file, err = os.OpenFile(filepath.Join(s.dir, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return fmt.Errorf("stage metadata: %w", err)
		}

		s.name = name
	}

	_, err := s.file.Write(chunk)
	if err != nil {
		return fmt.Errorf("stage metadata: %w", err)
	}

	return nil
}

func (s *Stage) finish() error {
	if s.file == nil {
		return nil
	}

	err := errors.Join(s.file.Sync(), s.file.Close())
	s.file = nil

	if err != nil {
		return fmt.Errorf("stage metadata: %w", err)
	}

	return nil
}

// Close syncs the staged files, truncates torn changelog lines and reports what can be loaded from the result.
func (s *Stage) Close() (Source, error) {
	err := s.finish()
	if err != nil {
		return Source{}, err
	}

	_, err = CutTornChange(s.dir)
	if err != nil {
		return Source{}, err
	}

	err = syncPath(s.dir)
	if err != nil {
		return Source{}, err
	}

	source, err := ReadSource(s.dir)
	if err == nil && source.Version == 0 {
		err = fmt.Errorf("stage metadata: %s", source.Problem)
	}

	return source, err
}

// FinishRebuild returns the metadata that mfsmaster's "restore" action built from the copy in dir, or the zero Stored
// if the action failed. On success it removes the action's input, because the copy's destination may not have space
// for both. It keeps the changelogs, which record the time of the last change.
func FinishRebuild(dir string) (Stored, error) {
	rebuilt, err := readMetadata(filepath.Join(dir, "metadata.mfs"))
	if errors.Is(err, fs.ErrNotExist) || err == nil && rebuilt.Version == 0 {
		return Stored{}, nil
	}

	for _, name := range []string{"metadata.mfs.back.1", "metadata.crc", ".mfsmaster.lock"} {
		removeErr := os.Remove(filepath.Join(dir, name))
		if removeErr != nil && !errors.Is(removeErr, fs.ErrNotExist) {
			err = errors.Join(err, removeErr)
		}
	}

	if err != nil {
		return rebuilt, fmt.Errorf("check the rebuilt metadata: %w", err)
	}

	return rebuilt, syncPath(dir)
}

// setModTimes sets the modification time of all files in dir, so that a copy shows the age of its last change.
func setModTimes(dir string, when time.Time) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	for _, entry := range entries {
		err = os.Chtimes(filepath.Join(dir, entry.Name()), when, when)
		if err != nil {
			return err
		}
	}

	return nil
}

// CopyReplica stages this node's replica in dir, preserving the time of its last change.
func (p Paths) CopyReplica(ctx context.Context, dir string) (Source, error) {
	stage, err := NewStage(dir)
	if err != nil {
		return Source{}, err
	}

	original, err := ReadSource(p.Data)
	if err != nil {
		return Source{}, err
	}

	err = p.Fetch(p.Node+"/"+kindReplica, func(file string, chunk []byte) error {
		return errors.Join(ctx.Err(), stage.Add(file, chunk))
	})

	source, closeErr := stage.Close()
	if err == nil {
		err = closeErr
	}

	if err == nil {
		err = setModTimes(dir, original.Time)
	}

	source.Time = original.Time

	return source, err
}

// restoredName is a file next to installed metadata. It holds the epoch in which the operator restored the metadata.
const restoredName = ".restored"

// Install moves staged metadata into the data directory for a restore that the operator requested in the given epoch.
// The previous directory is kept next to it under another name.
//
// Install is idempotent per epoch, even if another node performed it. Metadata from before the restore is replaced
// even if it has the same version, because the restore implies that it was faulty.
func Install(stage, data string, want Stored, epoch uint64) error {
	restored := []byte(strconv.FormatUint(epoch, 10))

	installed, err := os.ReadFile(filepath.Join(data, restoredName))
	if err == nil && bytes.Equal(installed, restored) {
		return nil
	}

	next := data + ".new"

	err = copyDirectory(stage, next)
	if err != nil {
		return fmt.Errorf("restore metadata: %w", err)
	}

	// Verify the copy rather than the stage, which is emptied whenever another source is examined.
	copied, err := ReadSource(next)
	if err != nil {
		return fmt.Errorf("restore metadata: %w", err)
	}

	if copied.Version != want.Version || copied.ID != want.ID {
		return fmt.Errorf("restore metadata: %s reaches version %d of %016X, but the quorum agreed to version %d of %016X: run \"antlerctl metadata restore\" again",
			stage, copied.Version, copied.ID, want.Version, want.ID)
	}

	err = WriteSynced(filepath.Join(next, restoredName), restored)
	if err == nil {
		err = syncPath(next)
	}

	if err != nil {
		return fmt.Errorf("restore metadata: %w", err)
	}

	err = MoveAside(data)
	if err != nil {
		return fmt.Errorf("restore metadata: move the existing directory aside: %w", err)
	}

	err = os.Rename(next, data)
	if err != nil {
		return fmt.Errorf("restore metadata: %w", err)
	}

	return syncPath(filepath.Dir(data))
}

// MoveAside renames a data directory to the first free saved-N name, so that nothing in it is lost.
func MoveAside(data string) error {
	for n := 1; ; n++ {
		saved := filepath.Join(filepath.Dir(data), fmt.Sprintf("%s%d", savedPrefix, n))

		// A plain rename would replace an empty directory.
		err := renameNoReplace(data, saved)

		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case errors.Is(err, fs.ErrExist):
			continue
		}

		return err
	}
}

// copyDirectory copies the files of a directory, preserving their owners, and syncs them to disk.
func copyDirectory(from, to string) error {
	err := os.RemoveAll(to)
	if err == nil {
		err = os.Mkdir(to, 0o750)
	}

	if err != nil {
		return err
	}

	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}

	for _, entry := range entries {
		path := filepath.Join(to, entry.Name())

		err = copyFile(filepath.Join(from, entry.Name()), path)
		if err != nil {
			return err
		}
	}

	return errors.Join(copyOwner(from, to), syncPath(to))
}

// fileAccess is the owner and group of a file.
type fileAccess struct{ uid, gid int }

// copyOwner gives path the owner and group of from.
func copyOwner(from, path string) error {
	access, err := accessOf(from)
	if err != nil {
		return err
	}

	return os.Chown(path, access.uid, access.gid)
}

func copyFile(from, to string) error {
	file, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return err
	}

	err = readFile(from, "", func(_ string, chunk []byte) error {
		_, err := file.Write(chunk)

		return err
	})

	return errors.Join(err, copyOwner(from, to), file.Sync(), file.Close())
}

// syncPath syncs a file, or the entries of a directory.
func syncPath(path string) error {
	// Windows cannot sync a directory, or any other handle that is not open for writing.
	if runtime.GOOS == "windows" {
		return nil
	}

	file, err := os.Open(path)
	if err != nil {
		return err
	}

	return errors.Join(file.Sync(), file.Close())
}
