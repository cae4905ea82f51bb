package files

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// Journal is the file name of the current changelog's journal.
const Journal = "changelog.journal"

// notes is the file name of a retired journal. Only mfsmaster reads it; see docs/design/interrupted-writes.md.
const notes = "changelog.notes"

// Layout of the journal, as written by antler_journal.c in image/moosefs. Each block holds a checksum of what
// follows, the first bytes of the changelog, the data's offset in the changelog, the data's length, and the data.
const (
	journalBlocks = 64
	journalBlock  = 4096
	journalFirst  = 16
	journalHead   = 8 + journalFirst + 8 + 8
)

// MakeJournal creates an empty, fully allocated journal in dir, so that later writes need no block allocation. It
// keeps an existing journal, because clients are waiting for the next mfsmaster and everything in that journal is also
// in the changelog.
func MakeJournal(dir string) error {
	path := filepath.Join(dir, Journal)

	info, err := os.Stat(path)
	if err == nil && info.Size() == journalBlocks*journalBlock {
		return nil
	}

	err = WriteSynced(path, make([]byte, journalBlocks*journalBlock))
	if err != nil {
		return fmt.Errorf("create the changelog journal: %w", err)
	}

	return nil
}

// WriteSynced writes a file and syncs it to disk.
func WriteSynced(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}

	_, err = file.Write(content)

	return errors.Join(err, file.Sync(), file.Close())
}

// ReplayJournal copies the journaled changes that a power cut lost to the current changelog in dir. The next mfsmaster
// appends to the same changelog, so the journal stays valid as long as the changelog's existing content is not
// modified; see RetireJournal. Call FlushChangelog first to compare against the disk rather than the page cache.
func ReplayJournal(dir string) error {
	path := filepath.Join(dir, Journal)

	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err == nil {
		err = replay(path, filepath.Join(dir, "changelog.0.mfs"), info.ModTime())
	}

	if err != nil {
		return fmt.Errorf("replay the changelog journal: %w", err)
	}

	return nil
}

// RetireJournal must be called before the content of the current changelog is modified, because a replay would undo
// the modification. It renames the journal, so that the next mfsmaster can still read its notes on in-flight writes.
func RetireJournal(dir string) error {
	err := os.Rename(filepath.Join(dir, Journal), filepath.Join(dir, notes))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("retire the changelog journal: %w", err)
	}

	return nil
}

// replay applies the journal and sets the changelog's modification time to the time of its last change.
func replay(journal, changelog string, written time.Time) error {
	blocks, err := os.ReadFile(journal)
	if err != nil {
		return err
	}

	file, err := os.OpenFile(changelog, os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}

	// After a power cut, the journal's modification time may predate its last blocks.
	if info.ModTime().After(written) {
		written = info.ModTime()
	}

	first := make([]byte, journalFirst)

	_, err = file.ReadAt(first, 0)
	if errors.Is(err, io.EOF) {
		return nil
	}

	if err != nil {
		return err
	}

	wrote, err := applyEntries(file, parseJournal(blocks, first))
	if err != nil || !wrote {
		return err
	}

	return errors.Join(file.Sync(), os.Chtimes(changelog, written, written))
}

// applyEntries writes the entries that the changelog lacks, and reports whether it wrote any.
func applyEntries(changelog *os.File, entries []journalEntry) (wrote bool, err error) {
	info, err := changelog.Stat()
	if err != nil {
		return false, err
	}

	end, current := info.Size(), make([]byte, journalBlock)

	for _, l := range entries {
		if l.at > end {
			return wrote, fmt.Errorf("%s ends at offset %d, but its journal continues at offset %d: changes are missing, see `antlerctl metadata sources`", changelog.Name(), end, l.at)
		}

		n, err := changelog.ReadAt(current[:len(l.data)], l.at)
		if err != nil && !errors.Is(err, io.EOF) {
			return wrote, err
		}

		if bytes.Equal(current[:n], l.data) {
			continue
		}

		_, err = changelog.WriteAt(l.data, l.at)
		if err != nil {
			return wrote, err
		}

		wrote, end = true, max(end, l.at+int64(len(l.data)))
	}

	return wrote, nil
}

// journalEntry is one append to a changelog, with its offset.
type journalEntry struct {
	at   int64
	data []byte
}

// parseJournal returns the intact entries that belong to the changelog beginning with first, in append order. A block
// torn by a power cut is skipped; its changes were never acknowledged.
func parseJournal(journal, first []byte) []journalEntry {
	var found []journalEntry

	for block := range slices.Chunk(journal, journalBlock) {
		if len(block) < journalBlock {
			break
		}

		at, size := binary.LittleEndian.Uint64(block[8+journalFirst:]), binary.LittleEndian.Uint64(block[16+journalFirst:])
		if size == 0 || size > journalBlock-journalHead || !bytes.Equal(block[8:8+journalFirst], first) {
			continue
		}

		sum := fnv.New64a()
		sum.Write(block[8 : journalHead+size])

		if sum.Sum64() == binary.LittleEndian.Uint64(block) {
			found = append(found, journalEntry{int64(at), block[journalHead : journalHead+size]})
		}
	}

	slices.SortFunc(found, func(a, b journalEntry) int { return int(a.at - b.at) })

	return found
}
