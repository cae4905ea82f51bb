// Package atomicfile replaces files so that a reader sees either the old or the new content.
//
// The content is written to PATH.new and renamed. The temporary name is fixed, so an interrupted write leaves at most
// one stray file, and callers must not write the same path concurrently.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Write replaces the file and syncs it and its directory. After a power cut the file has the old or the new content;
// after Write returns nil it has the new one.
func Write(path string, content []byte, perm fs.FileMode) error {
	if err := replace(path, content, perm, (*os.File).Sync); err != nil {
		return err
	}

	return SyncDir(filepath.Dir(path))
}

// WriteVolatile replaces the file without syncing. Use it for files that need not survive a reboot, such as those
// below /run.
func WriteVolatile(path string, content []byte, perm fs.FileMode) error {
	return replace(path, content, perm, func(*os.File) error { return nil })
}

// SyncDir makes the creation, renaming and removal of the directory's entries durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}

	return errors.Join(d.Sync(), d.Close())
}

func replace(path string, content []byte, perm fs.FileMode, sync func(*os.File) error) error {
	temporary := path + ".new"

	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}

	_, err = f.Write(content)
	if err = errors.Join(err, sync(f), f.Close()); err != nil {
		return err
	}

	return os.Rename(temporary, path)
}
