package moosefs

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"antler/image/debian"
)

// cacheName is this package's directory in the build cache.
const cacheName = "moosefs"

// cacheDir creates this package's directory in the build cache and returns its absolute path. It resolves
// links, because the paths of headers are part of an object's key and several checkouts may link to one cache.
func cacheDir(cache string) (string, error) {
	dir, err := filepath.Abs(filepath.Join(cache, cacheName))
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(dir)
}

// cached returns the cache directory of that name, which fill populates unless it exists. The name must identify the
// inputs.
func cached(cache, name string, fill func(dir string) error) (string, error) {
	parent, err := cacheDir(cache)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(parent, name)
	return dir, locked(dir+".lock", func() error { return debian.CacheDir(dir, fill) })
}

// locked calls do while it holds the lock file, because "go test" runs several packages at once.
func locked(path string, do func() error) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", path, err)
	}
	return do()
}

// digest returns a cache key for strings, byte slices and slices of them.
func digest(parts ...any) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%q\n", part)
	}
	return fmt.Sprintf("%x", hash.Sum(nil)[:16])
}

// digestFS returns a cache key for the names and contents of all files.
func digestFS(files fs.FS) (string, error) {
	var parts []any
	err := fs.WalkDir(files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(files, name)
		parts = append(parts, name, data)
		return err
	})
	return digest(parts...), err
}
