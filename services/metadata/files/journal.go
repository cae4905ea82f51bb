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

// Journal of the last changelog is the name of its file.
const Journal = "changelog.journal"

// notes is read by mfsmaster alone: docs/design/interrupted-writes.md.
const notes = "changelog.notes"

// The journal is as image/preload/src/groupcommit/changelog.c writes it: blocks, each with
// a sum of what follows, the changelog's first bytes, where in it the data belongs, and how much it is.
const (
	journalBlocks = 64
	journalBlock  = 4096
	journalFirst  = 16
	journalHead   = 8 + journalFirst + 8 + 8
)

// MakeJournal makes an empty one in dir, whose blocks needn't be found any more when they are written. One that
// is there stays: clients wait for the next mfsmaster, and all that it holds is in the changelog too.
func MakeJournal(dir string) error {
	path := filepath.Join(dir, Journal)

	info, err := os.Stat(path)
	if err == nil && info.Size() == journalBlocks*journalBlock {
		return nil
	}

	err = WriteSynced(path, make([]byte, journalBlocks*journalBlock))
	if err != nil {
		return fmt.Errorf("make the changelog's journal: %w", err)
	}

	return nil
}

// WriteSynced writes a file that is on the disk when it returns.
func WriteSynced(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return err
	}

	_, err = file.Write(content)

	return errors.Join(err, file.Sync(), file.Close())
}

// ReplayJournal copies to the last changelog in dir what a power cut has kept from it. The next mfsmaster appends
// to the same changelog, so the journal stays true as long as nobody changes what is in that: see RetireJournal.
// After FlushChangelog it is the disk that is looked at.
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
		return fmt.Errorf("replay the changelog's journal: %w", err)
	}

	return nil
}

// RetireJournal comes before a change of what is in the last changelog, which the journal would undo. Its notes
// of the writes under way stay for the next mfsmaster, under another name.
func RetireJournal(dir string) error {
	err := os.Rename(filepath.Join(dir, Journal), filepath.Join(dir, notes))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("retire the changelog's journal: %w", err)
	}

	return nil
}

// replay leaves the changelog as old as the last change in it.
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

	// After a power cut the journal's time may be older than its last blocks.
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

	wrote, err := write(file, journaled(blocks, first))
	if err != nil || !wrote {
		return err
	}

	return errors.Join(file.Sync(), os.Chtimes(changelog, written, written))
}

// write what the changelog lacks, and report whether that was anything.
func write(changelog *os.File, lines []appended) (wrote bool, err error) {
	info, err := changelog.Stat()
	if err != nil {
		return false, err
	}

	end, has := info.Size(), make([]byte, journalBlock)

	for _, l := range lines {
		if l.at > end {
			return wrote, fmt.Errorf("%s ends at %d, and what is in its journal begins at %d: changes are missing, so see `antlerctl metadata sources`", changelog.Name(), end, l.at)
		}

		n, err := changelog.ReadAt(has[:len(l.data)], l.at)
		if err != nil && !errors.Is(err, io.EOF) {
			return wrote, err
		}

		if bytes.Equal(has[:n], l.data) {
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

// appended is what was appended to a changelog at one time, and where.
type appended struct {
	at   int64
	data []byte
}

// journaled returns what is whole in the journal and belongs to the changelog that begins so, in the order
// in which it was appended. A block that a power cut has torn was told to nobody.
func journaled(journal, first []byte) []appended {
	var found []appended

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
			found = append(found, appended{int64(at), block[journalHead : journalHead+size]})
		}
	}

	slices.SortFunc(found, func(a, b appended) int { return int(a.at - b.at) })

	return found
}
