package replica

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// manifestFormat is the version of the manifest and of the layout of the files.
const manifestFormat = 1

// maxHeaderSize limits an encoded manifest, which is normally a few kilobytes.
const maxHeaderSize = 16 << 20

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// file describes an image, or the committed part of a changelog segment.
type file struct {
	// Version is the metadata version of an image, or that of a segment's first change.
	Version uint64 `json:"version"`
	Size    int64  `json:"size"`
	CRC     uint32 `json:"crc32c"`
}

// add accounts for data that was appended to the file.
func (f *file) add(data []byte) {
	f.Size += int64(len(data))
	f.CRC = crc32.Update(f.CRC, castagnoli, data)
}

// contents is the metadata at one point of the log. It is zero before the first install.
type contents struct {
	Lineage uint64 `json:"lineage"`
	Image   file   `json:"image"`
	// Segments are in order. The first begins at or before the image's version, and the last is being written.
	Segments []file `json:"segments"`
}

// namedFile is a file with its name in the files directory.
type namedFile struct {
	name string
	file
}

// image returns the image. Its name has the checksum, because two images of one version may differ.
func (c contents) image() namedFile {
	return namedFile{fmt.Sprintf("image-%d-%d-%08x", c.Lineage, c.Image.Version, c.Image.CRC), c.Image}
}

func (c contents) segmentPrefix() string { return fmt.Sprintf("changelog-%d-", c.Lineage) }

// segment names a segment so that the names sort by version.
func (c contents) segment(f file) namedFile {
	return namedFile{fmt.Sprintf("%s%020d", c.segmentPrefix(), f.Version), f}
}

// files returns the image and the segments.
func (c contents) files() []namedFile {
	if c.Lineage == 0 {
		return nil
	}

	all := []namedFile{c.image()}
	for _, f := range c.Segments {
		all = append(all, c.segment(f))
	}

	return all
}

func (c contents) clone() contents {
	c.Segments = slices.Clone(c.Segments)

	return c
}

// manifest is the stored form of a snapshot. On the network, the files follow it.
type manifest struct {
	Format int `json:"format"`
	// State is the result of fsm.EncodeState.
	State json.RawMessage `json:"state"`
	contents
}

// encodeHeader returns v as JSON, preceded by its length.
func encodeHeader(v any) ([]byte, error) {
	text, err := json.Marshal(v)

	return append(binary.BigEndian.AppendUint32(nil, uint32(len(text))), text...), err
}

// readHeader reads the output of encodeHeader, and nothing after it. It returns io.EOF if the input is empty.
func readHeader(r io.Reader, v any) error {
	var size uint32

	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return err
	}

	if size > maxHeaderSize {
		return fmt.Errorf("a header of %d bytes exceeds the limit", size)
	}

	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return io.ErrUnexpectedEOF
	}

	return json.Unmarshal(text, v)
}

func readManifest(r io.Reader) (manifest, error) {
	var m manifest

	err := readHeader(r, &m)

	switch {
	case err != nil:
	case m.Format != manifestFormat:
		err = fmt.Errorf("its format version is %d, but this node supports %d: install the release that wrote it", m.Format, manifestFormat)
	case m.Lineage != 0 && len(m.Segments) == 0:
		err = errors.New("it lists no changelog")
	}

	if err != nil {
		return manifest{}, fmt.Errorf("read the snapshot's manifest: %w", err)
	}

	return m, nil
}
