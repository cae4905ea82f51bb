package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Paths lists the directories in which a node keeps metadata.
type Paths struct {
	// Node is this node's name.
	Node string
	// Data is mfsmaster's data directory; it is available only while the replica is mounted. SavedIn is where a
	// restore moves the previous data directory, under a name that begins with "saved-".
	Data, SavedIn string
	// Metalogger is the metalogger's base directory; see MetaloggerPath.
	Metalogger string
	// Backups lists the directories that hold backups: those that the operator made with "antlerctl metadata backup",
	// and antlerd's own (see the Backups type).
	Backups []string
}

// savedPrefix begins the name of a data directory that a restore has moved aside.
const savedPrefix = "saved-"

// The KIND part of a source's name: a backup, the replica that mfsmaster serves from, or the metalogger's copy.
const (
	backupPrefix   = "backup-"
	kindReplica    = "replica"
	kindMetalogger = "metalogger"
)

// Sources reads and returns all metadata sources that exist on this node.
func (p Paths) Sources() []Source {
	dirs := append([][2]string{{kindReplica, p.Data}}, p.metaloggers()...)

	for _, dir := range subdirs(p.SavedIn, savedPrefix) {
		dirs = append(dirs, [2]string{filepath.Base(dir), dir})
	}

	for _, backups := range p.Backups {
		for _, dir := range subdirs(backups, "") {
			dirs = append(dirs, [2]string{backupPrefix + filepath.Base(dir), dir})
		}
	}

	var sources []Source

	for _, dir := range dirs {
		if _, err := os.Stat(dir[1]); errors.Is(err, fs.ErrNotExist) {
			continue
		}

		source, err := ReadSource(dir[1])
		if err != nil {
			source.Problem = err.Error()
		}

		source.Name = p.Node + "/" + dir[0]
		sources = append(sources, source)
	}

	return sources
}

// subdirs returns the sorted paths of dir's subdirectories whose names begin with prefix. It skips hidden ones, which
// are being created or removed.
func subdirs(dir, prefix string) []string {
	var found []string

	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if entry.IsDir() && strings.HasPrefix(entry.Name(), prefix) && !strings.HasPrefix(entry.Name(), ".") {
			found = append(found, filepath.Join(dir, entry.Name()))
		}
	}

	return found
}

// glob returns the paths of dir's entries that match the pattern. Unlike filepath.Glob, it takes dir literally.
func glob(dir, pattern string) ([]string, error) {
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	for i, name := range paths {
		paths[i] = filepath.Join(dir, name)
	}

	return paths, err
}

// ErrNoSource means that this node has no such source, or that nothing can be loaded from it.
var ErrNoSource = errors.New("no such source")

// chunkSize is the number of bytes that Fetch passes to its callback at a time.
const chunkSize = 256 << 10

// Fetch streams the files that a restore from the named source needs to each, under the names that a master uses. The
// files may be written concurrently, so the receiver must validate the result.
func (p Paths) Fetch(name string, each func(file string, chunk []byte) error) error {
	sources := p.Sources()

	i := slices.IndexFunc(sources, func(s Source) bool { return s.Name == name })
	if i < 0 {
		return fmt.Errorf("fetch metadata from %s: %w on %s", name, ErrNoSource, p.Node)
	}

	source := sources[i]
	if source.Version == 0 {
		return fmt.Errorf("fetch metadata from %s: %w that could be loaded: %s", name, ErrNoSource, source.Problem)
	}

	if err := source.Fetch(each); err != nil {
		return fmt.Errorf("fetch metadata from %s: %w", name, err)
	}

	return nil
}

// Fetch is Paths.Fetch for a source from ReadSource.
func (s *Source) Fetch(each func(file string, chunk []byte) error) error {
	err := s.fetchBase(each)

	for n := 0; err == nil && n < len(s.changes); n++ {
		// Leave number 0 free for the master's next changelog.
		err = readFile(s.changes[n], fmt.Sprintf("changelog.%d.mfs", len(s.changes)-n), each)
	}

	return err
}

// fetchBase streams the metadata file. If there is none yet, it streams a new master's empty one, to which all changes
// apply.
func (s *Source) fetchBase(each func(file string, chunk []byte) error) error {
	const name = "metadata.mfs.back"

	if s.changelogOnly {
		return each(name, []byte(Empty))
	}

	return readFile(s.base, name, each)
}

// readFile streams a file to each in chunks. The file is closed while each runs, however long that takes, because an
// open file prevents its file system from being unmounted.
func readFile(path, name string, each func(file string, chunk []byte) error) error {
	var first os.FileInfo

	buffer := make([]byte, chunkSize)

	for at := int64(0); ; {
		n, info, err := readChunk(path, buffer, at)
		if err != nil {
			return err
		}

		if first != nil && !os.SameFile(first, info) {
			return fmt.Errorf("%s was replaced while it was being read: retry", path)
		}

		if n == 0 {
			return nil
		}

		first, at = info, at+int64(n)

		err = each(name, buffer[:n])
		if err != nil {
			return err
		}
	}
}

func readChunk(path string, buffer []byte, at int64) (int, os.FileInfo, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, nil, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return 0, nil, err
	}

	n, err := file.ReadAt(buffer, at)
	if errors.Is(err, io.EOF) {
		err = nil
	}

	return n, info, err
}

// NodeOf returns the node in a source's name: the part before the slash.
func NodeOf(source string) string {
	node, _, _ := strings.Cut(source, "/")

	return node
}
