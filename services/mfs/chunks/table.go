package chunks

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"math/bits"
	"os"
	"slices"
)

// Table holds the chunks of a metadata file, and which of their files have been seen. It takes 16 bytes per chunk.
type Table struct {
	// nextID is the ID that the master would give to its next chunk.
	nextID  uint64
	entries []entry
}

type entry struct {
	id             uint64
	version, flags uint32
}

// An entry's flags have a bit for each of the 13 parts of the format 4+n and the 17 parts of 8+n (chunk_check_ecid in
// chunks.c), one for a full copy, and one that is set if a file refers to the chunk.
const (
	ec4First, ec4Parts = 0x10, 13
	ec8First, ec8Parts = 0x20, 17

	ec4Flags = 1<<ec4Parts - 1
	ec8Flags = (1<<ec8Parts - 1) << ec4Parts
	copyFlag = 1 << 30
	usedFlag = 1 << 31
)

// section is the name and format version of the chunk table, as Antler's mfsmaster writes it.
const section = "CHNK 1.2"

// ReadTable reads the chunk table of a metadata file that Antler's mfsmaster has written.
func ReadTable(path string) (*Table, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	table := &Table{}

	content, err := findSection(file)
	if err == nil {
		err = table.read(bufio.NewReader(content))
	}

	if err != nil {
		return nil, fmt.Errorf("read the section %q of %s: %w", section, path, err)
	}

	slices.SortFunc(table.entries, func(a, b entry) int { return cmp.Compare(a.id, b.id) })

	return table, nil
}

// findSection skips the file's header and the other sections (meta_store_chunk in metadata.c).
func findSection(file io.ReaderAt) (io.Reader, error) {
	header := make([]byte, 16)

	for at := int64(24); ; {
		if _, err := file.ReadAt(header, at); err != nil {
			return nil, err
		}

		at += int64(len(header))
		size := int64(min(binary.BigEndian.Uint64(header[8:]), math.MaxInt64/2))

		if string(header[:8]) == section {
			return io.NewSectionReader(file, at, size), nil
		}

		at += size
	}
}

// read parses the section (chunk_load in chunks.c).
func (t *Table) read(in *bufio.Reader) error {
	if err := binary.Read(in, binary.BigEndian, &t.nextID); err != nil {
		return err
	}

	for record := make([]byte, 18); ; {
		if _, err := io.ReadFull(in, record); err != nil {
			return err
		}

		e := entry{id: binary.BigEndian.Uint64(record), version: binary.BigEndian.Uint32(record[8:]) & 0x3FFFFFFF}
		if e.id == 0 {
			return nil
		}

		// The number of referring files follows for each storage class, and for several classes the effective one.
		classes := int(record[16]&0x80)<<1 | int(record[17])
		if classes > 0 {
			e.flags = usedFlag
		}

		if _, err := in.Discard(4*classes + min(classes/2, 1)); err != nil {
			return err
		}

		t.entries = append(t.entries, e)
	}
}

// Age is how a chunk file relates to the metadata.
type Age int

const (
	// Current is a file of the version that the metadata has.
	Current Age = iota
	// Obsolete is a file of a deleted chunk, or of an earlier version.
	Obsolete
	// Newer is a file that was written after the metadata was saved. mfsmaster would discard it.
	Newer
)

// Add records that the file exists, and returns its age.
func (t *Table) Add(file File) Age {
	part, id := file.ID>>56, file.ID&(1<<56-1)
	i, known := slices.BinarySearchFunc(t.entries, id, func(e entry, id uint64) int { return cmp.Compare(e.id, id) })

	switch {
	case id >= t.nextID, known && file.Version > t.entries[i].version:
		return Newer
	case !known, file.Version < t.entries[i].version:
		return Obsolete
	case part == 0:
		t.entries[i].flags |= copyFlag
	case part >= ec4First && part < ec4First+ec4Parts:
		t.entries[i].flags |= 1 << (part - ec4First)
	case part >= ec8First && part < ec8First+ec8Parts:
		t.entries[i].flags |= 1 << (part - ec8First + ec4Parts)
	}

	return Current
}

// Count returns how many chunks belong to files, and how many of them cannot be read from the added chunk files.
func (t *Table) Count() (used, missing uint64) {
	for _, e := range t.entries {
		if e.flags&usedFlag == 0 {
			continue
		}

		used++

		if e.flags&copyFlag == 0 && bits.OnesCount32(e.flags&ec4Flags) < 4 && bits.OnesCount32(e.flags&ec8Flags) < 8 {
			missing++
		}
	}

	return used, missing
}
