package replica

import (
	"bytes"
	"errors"
	"io"
	"slices"
)

// ErrOutdated means that the changes after a Cursor are gone, because the metadata was replaced or the cursor has
// fallen behind.
var ErrOutdated = errors.New("the replica no longer has the following changes")

// lineBufferSize exceeds the longest changelog line, 200,000 bytes (MAXLOGLINESIZE in mfsmaster's changelog.c).
const lineBufferSize = 256 << 10

// Cursor reads the committed changelog. It is not safe for concurrent use.
type Cursor struct {
	replica *Replica
	lineage uint64
	// seen is the part of a segment that has been read.
	seen   file
	buffer []byte
}

// Read returns the image, and a cursor at the beginning of the changelog, which is at or before the image's version.
func (r *Replica) Read() (io.ReadCloser, *Cursor, error) {
	c, image, err := r.openImage()
	if err != nil {
		return nil, nil, err
	}

	return image, &Cursor{replica: r, lineage: c.Lineage, seen: file{Version: c.Segments[0].Version}, buffer: make([]byte, lineBufferSize)}, nil
}

// Advance passes the lines that have been written since the last call to visit, in batches. It returns a channel that is
// closed when there may be more.
func (c *Cursor) Advance(visit func(lines []byte) error) (<-chan struct{}, error) {
	r := c.replica

	r.stateMu.Lock()
	more, err := r.written.wait(), r.err
	r.stateMu.Unlock()

	for last := false; err == nil && !last; {
		var from *storedReader

		if from, last, err = c.open(); from != nil {
			err = errors.Join(c.eachBatch(from, visit), from.Close())
			c.seen = from.seen
		}
	}

	return more, err
}

// open opens the unread part of a segment, or returns nil if there is none. last is true for the last segment.
func (c *Cursor) open() (from *storedReader, last bool, err error) {
	r := c.replica

	r.mu.Lock()
	defer r.mu.Unlock()

	segments := r.current.Segments

	i := slices.IndexFunc(segments, func(f file) bool { return f.Version == c.seen.Version })
	if r.current.Lineage != c.lineage || i < 0 || segments[i].Size < c.seen.Size {
		return nil, false, ErrOutdated
	}

	last = i == len(segments)-1

	switch {
	case segments[i].Size > c.seen.Size:
		from, err = r.open(r.current.segment(segments[i]), c.seen)
	case !last:
		c.seen = file{Version: segments[i+1].Version}
	}

	return from, last, err
}

func (c *Cursor) eachBatch(from io.Reader, visit func(lines []byte) error) error {
	for held := 0; ; {
		n, err := from.Read(c.buffer[held:])
		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return err
		}

		held += n

		complete := bytes.LastIndexByte(c.buffer[:held], '\n') + 1
		if complete == 0 && held == len(c.buffer) {
			return c.replica.fail(ErrDamaged)
		}

		if err := visit(c.buffer[:complete]); err != nil {
			return err
		}

		held = copy(c.buffer, c.buffer[complete:held])
	}
}
