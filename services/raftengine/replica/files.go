package replica

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
)

// ErrDamaged means that a file does not have its recorded content.
var ErrDamaged = errors.New("the file is damaged")

// tempPrefix begins the names of files that are incomplete, or about to be removed.
const tempPrefix = "tmp-"

// copyBufferSize is the unit in which files are streamed.
const copyBufferSize = 64 << 10

// checkedReader reads the rest of a file's recorded part. It ends with ErrDamaged if the checksum differs.
type checkedReader struct {
	from io.Reader
	want namedFile
	// seen describes what has been read, including anything before the position of from.
	seen file
}

// Read implements io.Reader.
func (c *checkedReader) Read(p []byte) (int, error) {
	left := c.want.Size - c.seen.Size
	if left <= 0 {
		return 0, io.EOF
	}

	n, err := c.from.Read(p[:min(int64(len(p)), left)])
	c.seen.add(p[:n])

	switch complete := c.seen.Size == c.want.Size; {
	case complete && c.seen.CRC != c.want.CRC:
		return 0, fmt.Errorf("%s: %w: checksum mismatch", c.want.name, ErrDamaged)
	case complete:
		return n, nil
	case errors.Is(err, io.EOF):
		return 0, fmt.Errorf("%s: %w: it has %d of %d bytes", c.want.name, ErrDamaged, c.seen.Size, c.want.Size)
	}

	return n, err
}

// storedReader reads one of the replica's files. Any failure makes the replica fail.
type storedReader struct {
	checkedReader
	io.Closer

	replica *Replica
}

// Read implements io.Reader.
func (s *storedReader) Read(p []byte) (int, error) {
	n, err := s.checkedReader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, os.ErrClosed) {
		return n, s.replica.fail(err)
	}

	return n, err
}

// open opens a file after the part that seen describes. The caller ensures that collect does not remove it meanwhile.
func (r *Replica) open(f namedFile, seen file) (*storedReader, error) {
	handle, err := os.Open(r.path(f.name))
	if err != nil {
		return nil, r.fail(err)
	}

	return &storedReader{checkedReader{io.NewSectionReader(handle, seen.Size, f.Size-seen.Size), f, seen}, handle, r}, nil
}

// verify reads the files and checks their checksums.
func (r *Replica) verify(c contents) error {
	for _, f := range c.files() {
		from, err := r.open(f, file{})
		if err != nil {
			return err
		}

		_, err = io.Copy(io.Discard, from)
		if err = errors.Join(err, from.Close()); err != nil {
			return err
		}
	}

	return nil
}

func (r *Replica) path(name string) string { return filepath.Join(r.filesDir, name) }

// createTemp creates a file that mfsmaster can read.
func (r *Replica) createTemp() (*os.File, error) {
	temp, err := os.CreateTemp(r.filesDir, tempPrefix)
	if err != nil {
		return nil, err
	}

	if err := temp.Chown(r.owner, r.owner); err != nil {
		return nil, errors.Join(err, temp.Close())
	}

	return temp, nil
}

// receive copies the next file of a stream to a temporary file, checks and flushes it, and returns its path.
func (r *Replica) receive(from io.Reader, f namedFile) (string, error) {
	temp, err := r.createTemp()
	if err != nil {
		return "", err
	}

	_, err = io.CopyBuffer(&pacedWriter{file: temp}, &checkedReader{from: from, want: f}, make([]byte, copyBufferSize))
	if err = errors.Join(err, temp.Sync(), temp.Close()); err != nil {
		return "", errors.Join(err, os.Remove(temp.Name()))
	}

	return temp.Name(), nil
}

// flushEvery bounds the dirty data of a large file. Flushing all of it at once would delay the Raft log on the same disk.
const flushEvery = 8 << 20

type pacedWriter struct {
	file  *os.File
	dirty int
}

// Write implements io.Writer.
func (w *pacedWriter) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if w.dirty += n; err == nil && w.dirty >= flushEvery {
		w.dirty, err = 0, w.file.Sync()
	}

	return n, err
}

// syncFiles flushes the files and their directory.
func (r *Replica) syncFiles(c contents) error {
	for _, f := range c.files() {
		if err := syncPath(r.path(f.name)); err != nil {
			return err
		}
	}

	return syncPath(r.filesDir)
}

func syncPath(path string) error {
	handle, err := os.Open(path)
	if err != nil {
		return err
	}

	return errors.Join(handle.Sync(), handle.Close())
}

// collect removes the files that are neither current nor part of the snapshot. The caller holds r.snapshotMu.
func (r *Replica) collect(snapshot contents) error {
	garbage, err := r.markGarbage(snapshot)

	// Removing a large file takes long, so it happens without the lock.
	for _, path := range garbage {
		err = errors.Join(err, os.Remove(path))
	}

	return err
}

func (r *Replica) markGarbage(snapshot contents) (garbage []string, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	keep := map[string]bool{}
	for _, f := range append(r.current.files(), snapshot.files()...) {
		keep[f.name] = true
	}

	entries, err := os.ReadDir(r.filesDir)

	for _, entry := range entries {
		if name := entry.Name(); !keep[name] && !strings.HasPrefix(name, tempPrefix) {
			garbage = append(garbage, r.path(tempPrefix+name))
			err = errors.Join(err, os.Rename(r.path(name), r.path(tempPrefix+name)))
		}
	}

	return garbage, err
}
