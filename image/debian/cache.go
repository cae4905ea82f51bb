package debian

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
)

// Cached returns a directory below cache that holds the unmodified packages in root/ and their list in packages.txt.
// The directory is rebuilt only when the Tree changes, so it keeps the versions that were current when it was built.
func (t Tree) Cached(ctx context.Context, cache, name string) (string, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "%q", struct {
		Suite, Arch       string
		Packages, Sources []string
	}{t.Suite, t.Arch, t.Packages, t.Sources}))
	dir := filepath.Join(cache, fmt.Sprintf("%s-%s-%x", name, t.Arch, key[:8]))
	return dir, CacheDir(dir, func(dir string) error {
		return t.Fetch(ctx, filepath.Join(dir, "root"), filepath.Join(dir, "packages.txt"))
	})
}

// CacheDir creates dir by calling fill, unless dir exists. The name of dir must identify its inputs. fill populates an
// empty temporary directory, which is renamed on success. A failed or interrupted build leaves only that ".new"
// directory, which the next build removes.
func CacheDir(dir string, fill func(dir string) error) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	tmp := dir + ".new"
	if err := os.RemoveAll(tmp); err != nil {
		return err
	}
	if err := os.MkdirAll(tmp, 0o755); err != nil {
		return err
	}
	if err := fill(tmp); err != nil {
		return err
	}
	return os.Rename(tmp, dir)
}
