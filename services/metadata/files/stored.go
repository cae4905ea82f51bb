package files

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Empty is the metadata file of a new master, from mfsmaster(8).
const Empty = "MFSM NEW"

// eofMark ends every complete metadata file, from mfsmaster's metadata.c.
const eofMark = "[MFS EOF MARKER]"

// Stored is what a start of mfsmaster from a data directory would come to.
type Stored struct {
	// New: the empty metadata of a master that never ran.
	New bool
	// Version that all metadata files and changelogs together reach, and the
	// metadata's id (0 where no complete file names one yet).
	Version, ID uint64
	// Problem says why mfsmaster would refuse to start from it.
	Problem string
}

// ReadStored looks at what `mfsmaster -a` would load from dir: the best complete
// metadata file, and the changelogs after it. Nothing is changed. Of a changelog it reads
// the first and the last change only, unless every one is asked for: clients may wait.
func ReadStored(dir string, every bool) (Stored, error) {
	var stored Stored

	files, err := filepath.Glob(filepath.Join(dir, "metadata*"))
	if err != nil {
		return stored, err
	}

	best := ""

	for _, file := range files {
		found, err := readMetadata(file)
		if err != nil {
			return stored, fmt.Errorf("look at %s: %w", file, err)
		}

		stored.New = stored.New || found.New

		if stored.ID != 0 && found.ID != 0 && stored.ID != found.ID {
			stored.Problem = fmt.Sprintf("%s and %s are of two file systems", filepath.Base(best), filepath.Base(file))
		}

		if found.Version > stored.Version {
			stored.Version, stored.ID, best = found.Version, found.ID, file
		}
	}

	if stored.Problem != "" || stored.Version == 0 && !stored.New {
		return stored, nil
	}

	return stored, stored.follow(dir, every)
}

// follow the changes after the metadata file, as far as they go without a gap.
func (s *Stored) follow(dir string, every bool) error {
	read := readEnds
	if every {
		read = readChanges
	}

	spans, err := read(dir, s.Version)
	if err != nil || len(spans) == 0 {
		return err
	}

	// The first change of all has the version 1.
	reached := Source{Version: max(s.Version, 1)}
	reached.extend(spans)
	s.Version, s.Problem = reached.Version, reached.Problem

	return nil
}

// LastTime returns the latest time in the last of dir's changes, by the clocks of those who
// served then; zero if there are none.
func LastTime(dir string) (time.Time, error) {
	_, at, err := lastChange(dir, "changelog.0.mfs", "changelog.1.mfs", "changelog.2.mfs")

	return at, err
}

// Logged returns the version that the newest changes reach in a metalogger's directory, and the
// time of the last one; zeros if there are none.
func Logged(dir string) (uint64, time.Time, error) {
	// What it fetched when it began anew has a name of its own.
	return lastChange(dir, "changelog_ml.0.mfs", "changelog_ml.1.mfs", "changelog_ml_back.0.mfs", "changelog_ml_back.1.mfs")
}

// readMetadata reads the header of a metadata file; one that is torn counts for
// nothing, since mfsmaster won't load it.
func readMetadata(path string) (Stored, error) {
	file, err := os.Open(path)
	if err != nil {
		return Stored{}, err
	}
	defer file.Close()

	header := make([]byte, 24)

	n, err := io.ReadFull(file, header)
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return Stored{New: string(header[:n]) == Empty}, nil
	}

	if err != nil {
		return Stored{}, err
	}

	if !bytes.HasPrefix(header, []byte("MFSM ")) {
		return Stored{}, nil
	}

	tail := make([]byte, len(eofMark))

	info, err := file.Stat()
	if err != nil {
		return Stored{}, err
	}

	_, err = file.ReadAt(tail, info.Size()-int64(len(eofMark)))
	if err != nil || string(tail) != eofMark {
		return Stored{}, nil //nolint:nilerr // torn: not to be loaded
	}

	return Stored{Version: binary.BigEndian.Uint64(header[8:]), ID: binary.BigEndian.Uint64(header[16:])}, nil
}

// lastChange returns the version after the last complete line of changelogs, and the latest
// time in those before it. The newest, number 0, may be empty after a rotation.
func lastChange(dir string, logs ...string) (version uint64, at time.Time, err error) {
	var last change

	for _, log := range logs {
		path := filepath.Join(dir, log)

		found, err := lastLine(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, time.Time{}, fmt.Errorf("look at %s: %w", path, err)
		}

		last = change{max(last.version, found.version), max(last.at, found.at)}
	}

	if last.version == 0 {
		return 0, time.Time{}, nil
	}

	return last.version + 1, time.Unix(last.at, 0), nil
}

// change is what lines of a changelog, `VERSION: SECONDS|WHAT`, come to.
type change struct {
	version uint64
	at      int64
}

// tailSize holds the longest line there can be, 200,000 bytes (MAXLOGLINESIZE in mfsmaster's changelog.c): an extended
// attribute's value is in one.
const tailSize = 256 << 10

// lastLine returns the last complete line.
func lastLine(path string) (change, error) {
	var last change

	err := eachChange(path, tailSize, func(version uint64, at int64, _ string) {
		last = change{version, max(last.at, at)}
	})

	return last, err
}

// endsBefore reports whether a glance shows that the changelog has nothing from the version on. So it is with nearly all of
// a week's, while clients may wait.
func endsBefore(path string, version uint64) bool {
	const glance = 1024

	var last uint64

	err := eachChange(path, glance, func(found uint64, _ int64, _ string) { last = found })

	return err == nil && last > 0 && last < version
}

// ChangedSince reports whether the newest changelog has a change by anybody, from the one with
// that version on; also where it doesn't go back that far. mfsmaster itself makes one that
// changes nothing after each half minute without another.
func ChangedSince(dir string, version uint64) (bool, error) {
	oldest, changed := uint64(math.MaxUint64), false

	err := eachChange(filepath.Join(dir, "changelog.0.mfs"), tailSize, func(found uint64, _ int64, what string) {
		oldest = min(oldest, found)
		changed = changed || found >= version && what != idle
	})

	return changed || oldest > version, err
}

// eachChange tells the version, the time and what was done of each complete line in the last bytes
// of a changelog, size at most.
func eachChange(path string, size int64, tell func(version uint64, at int64, what string)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}

	tail := make([]byte, min(info.Size(), size))

	n, err := file.ReadAt(tail, info.Size()-int64(len(tail)))
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}

	// Without its end a line is torn; without its beginning it may seem to have a lower version.
	lines := string(tail[:bytes.LastIndexByte(tail[:n], '\n')+1])
	if info.Size() > size {
		_, lines, _ = strings.Cut(lines, "\n")
	}

	for line := range strings.Lines(lines) {
		number, rest, found := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")

		version, err := strconv.ParseUint(number, 10, 64)
		if err != nil || !found {
			continue
		}

		seconds, what, _ := strings.Cut(rest, "|")
		at, _ := strconv.ParseInt(seconds, 10, 64) // 0 if there is none

		tell(version, at, what)
	}

	return nil
}
