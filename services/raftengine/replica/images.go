package replica

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"antler/services/mfs/files"
)

// contents returns the current contents, without the pending lines.
func (r *Replica) contents() contents {
	r.mu.Lock()
	defer r.mu.Unlock()

	return r.current.clone()
}

// Image returns the lineage and the version of the image.
func (r *Replica) Image() (lineage, version uint64) {
	c := r.contents()

	return c.Lineage, c.Image.Version
}

// AdoptSavedImage makes the image that the running mfsmaster has saved the replica's image, if it is newer.
func (r *Replica) AdoptSavedImage() error {
	before, saved := r.contents(), filepath.Join(r.dataDir, dataImage)
	if version, _ := files.ImageVersion(saved); version <= before.Image.Version {
		return nil
	}

	// Link first, because mfsmaster may replace the file at any time.
	temp := r.path(tempPrefix + rand.Text())
	if err := os.Link(saved, temp); err != nil {
		return err
	}

	defer os.Remove(temp)

	image, err := describeImage(temp)
	if err != nil {
		return fmt.Errorf("read the saved image: %w", err)
	}

	return r.replaceImage(temp, before.Lineage, image)
}

// describeImage flushes an image and computes its checksum.
func describeImage(path string) (image file, err error) {
	if image.Version, err = files.ImageVersion(path); err != nil {
		return image, err
	}

	from, err := os.Open(path)
	if err != nil {
		return image, err
	}

	defer from.Close()

	for buffer := make([]byte, copyBufferSize); ; {
		n, err := from.Read(buffer)
		if image.add(buffer[:n]); errors.Is(err, io.EOF) {
			return image, from.Sync()
		} else if err != nil {
			return image, err
		}
	}
}

// replaceImage makes the flushed file at temp the image, unless it is outdated or ahead of the applied changes.
func (r *Replica) replaceImage(temp string, lineage uint64, image file) error {
	state, _ := r.State()

	return r.withFiles(func() error {
		next := r.current.clone()
		if lineage != next.Lineage || lineage != state.Log.Lineage || image.Version <= next.Image.Version || image.Version > state.Log.Next {
			return nil
		}

		// Keep two segments, because a metalogger downloads two.
		for next.Image = image; len(next.Segments) > 2 && next.Segments[1].Version <= image.Version; {
			next.Segments = next.Segments[1:]
		}

		if err := os.Rename(temp, r.path(next.image().name)); err != nil {
			return err
		}

		r.current = next

		select {
		case r.obsolete <- struct{}{}:
		default:
		}

		return r.publish(false)
	})
}

// WriteImage writes a header and the image to w, if the image is of the lineage and newer than version.
func (r *Replica) WriteImage(w io.Writer, lineage, version uint64) error {
	c, from, err := r.openImage()
	if err != nil {
		return err
	}

	defer from.Close()

	if c.Lineage != lineage || c.Image.Version <= version {
		return nil
	}

	header, err := encodeHeader(c.Image)
	if err == nil {
		_, err = w.Write(header)
	}

	if err == nil {
		_, err = io.CopyBuffer(w, from, make([]byte, copyBufferSize))
	}

	return err
}

// ReceiveImage reads what WriteImage has written on another node, and adopts the image.
func (r *Replica) ReceiveImage(from io.Reader, lineage uint64) error {
	offered := contents{Lineage: lineage}

	err := readHeader(from, &offered.Image)
	if errors.Is(err, io.EOF) {
		return nil
	}

	if err != nil {
		return err
	}

	temp, err := r.receive(from, offered.image())
	if err != nil {
		return err
	}

	defer os.Remove(temp)

	return r.replaceImage(temp, lineage, offered.Image)
}

// ErrEmpty means that the replica has no metadata yet.
var ErrEmpty = errors.New("this node has not received any metadata yet")

func (r *Replica) openImage() (contents, *storedReader, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.current.Lineage == 0 {
		return contents{}, nil, ErrEmpty
	}

	from, err := r.open(r.current.image(), file{})

	return r.current.clone(), from, err
}
