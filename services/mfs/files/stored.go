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

// Empty is the content of a new master's metadata file; see mfsmaster(8).
const Empty = "MFSM NEW"

// eofMark ends every complete metadata file; see mfsmaster's metadata.c.
const eofMark = "[MFS EOF MARKER]"

// Stored describes the metadata that mfsmaster would load from a data directory.
type Stored struct {
	// New is true for the empty metadata of a master that has never run.
	New bool
	// Version is the version that the metadata files and changelogs reach together. ID is the metadata ID, or 0 if no
	// complete file has one yet.
	Version, ID uint64
	// Problem explains why mfsmaster would refuse to start from the directory.
	Problem string
}

// ReadStored reports what `mfsmaster -a` would load from dir: the newest complete metadata file and the changelogs
// after it. It modifies nothing. Because clients may be waiting, it reads only the first and last change of each
// changelog unless fullScan is set.
func ReadStored(dir string, fullScan bool) (Stored, error) {
	var stored Stored

	files, err := glob(dir, "metadata*")
	if err != nil {
		return stored, err
	}

	best := ""

	for _, file := range files {
		found, err := readMetadata(file)
		if err != nil {
			return stored, fmt.Errorf("read %s: %w", file, err)
		}

		stored.New = stored.New || found.New

		if stored.ID != 0 && found.ID != 0 && stored.ID != found.ID {
			stored.Problem = fmt.Sprintf("%s and %s belong to different file systems", filepath.Base(best), filepath.Base(file))
		}

		if found.Version > stored.Version {
			stored.Version, stored.ID, best = found.Version, found.ID, file
		}
	}

	if stored.Problem != "" || stored.Version == 0 && !stored.New {
		return stored, nil
	}

	return stored, stored.follow(dir, fullScan)
}

// follow advances s through the changes after the metadata file, up to the first gap.
func (s *Stored) follow(dir string, fullScan bool) error {
	read := readEnds
	if fullScan {
		read = readChanges
	}

	spans, err := read(dir, s.Version)
	if err != nil || len(spans) == 0 {
		return err
	}

	// The very first change has version 1.
	reached := Source{Version: max(s.Version, 1)}
	reached.extend(spans)
	s.Version, s.Problem = reached.Version, reached.Problem

	return nil
}

// LastTime returns the latest timestamp among the most recent changes in dir, or the zero time if there are none.
// Timestamps come from the clock of the node that was active at the time.
func LastTime(dir string) (time.Time, error) {
	_, at, err := lastChange(dir, "changelog.0.mfs", "changelog.1.mfs", "changelog.2.mfs")

	return at, err
}

// LastVersion returns the version that the newest changes in dir reach, or 0 if there are none.
func LastVersion(dir string) (uint64, error) {
	version, _, err := lastChange(dir, "changelog.0.mfs", "changelog.1.mfs")

	return version, err
}

// MetaloggerProgress returns the version that the newest changes in a metalogger's directory reach, and the time of
// the last change. Both are zero if there are no changes.
func MetaloggerProgress(dir string) (uint64, time.Time, error) {
	// The changelogs that a metalogger downloads when it starts have their own names.
	return lastChange(dir, "changelog_ml.0.mfs", "changelog_ml.1.mfs", "changelog_ml_back.0.mfs", "changelog_ml_back.1.mfs")
}

// ImageVersion returns the version of a metadata file, or 0 if it is torn or is the empty metadata.
func ImageVersion(path string) (uint64, error) {
	found, err := readMetadata(path)

	return found.Version, err
}

// readMetadata reads the header of a metadata file. It returns the zero Stored for a torn file, which mfsmaster would
// not load.
func readMetadata(path string) (Stored, error) {
	file, err := os.Open(path)
	if err != nil {
		return Stored{}, err
	}
	defer file.Close()

	return ReadImage(file)
}

// ReadImage is readMetadata for an open file. It does not change the file's position.
func ReadImage(file *os.File) (Stored, error) {
	header := make([]byte, 24)

	n, err := io.ReadFull(io.NewSectionReader(file, 0, int64(len(header))), header)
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
		return Stored{}, nil //nolint:nilerr // a torn file cannot be loaded
	}

	return Stored{Version: binary.BigEndian.Uint64(header[8:]), ID: binary.BigEndian.Uint64(header[16:])}, nil
}

// lastChange returns the version after the last complete line of the given changelogs, and the latest timestamp in
// their tails. The current changelog, number 0, may be empty after a rotation.
func lastChange(dir string, logs ...string) (version uint64, at time.Time, err error) {
	var last change

	for _, log := range logs {
		path := filepath.Join(dir, log)

		found, err := lastLine(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, time.Time{}, fmt.Errorf("read %s: %w", path, err)
		}

		last = change{max(last.version, found.version), max(last.at, found.at)}
	}

	if last.version == 0 {
		return 0, time.Time{}, nil
	}

	return last.version + 1, time.Unix(last.at, 0), nil
}

// change holds the version and timestamp of a changelog line, `VERSION: SECONDS|OPERATION`.
type change struct {
	version uint64
	at      int64
}

// tailSize exceeds the longest possible line, 200,000 bytes (MAXLOGLINESIZE in mfsmaster's changelog.c). A line can
// contain the value of an extended attribute.
const tailSize = 256 << 10

// lastLine returns the version of the last complete line, and the latest timestamp in the file's tail.
func lastLine(path string) (change, error) {
	var last change

	err := eachChange(path, tailSize, func(version uint64, at int64, _ string) {
		last = change{version, max(last.at, at)}
	})

	return last, err
}

// endsBefore reports whether the last KiB of a changelog shows that it ends before version. This check skips nearly
// all of a week's changelogs cheaply, while clients may be waiting.
func endsBefore(path string, version uint64) bool {
	const peekSize = 1024

	var last uint64

	err := eachChange(path, peekSize, func(found uint64, _ int64, _ string) { last = found })

	return err == nil && last > 0 && last < version
}

// idle is the no-op change, which only increments the version (do_idle in mfsmaster's restore.c).
const idle = "IDLE()"

// ChangedSince reports whether the current changelog has a change other than IDLE() at or after version. It also
// returns true if the changelog's tail does not reach back that far. mfsmaster itself logs IDLE() after every 30 s
// without a change.
func ChangedSince(dir string, version uint64) (bool, error) {
	oldest, changed := uint64(math.MaxUint64), false

	err := eachChange(filepath.Join(dir, "changelog.0.mfs"), tailSize, func(found uint64, _ int64, operation string) {
		oldest = min(oldest, found)
		changed = changed || found >= version && operation != idle
	})

	return changed || oldest > version, err
}

// eachChange calls visit with the version, timestamp and operation of each complete line in the last size bytes of a
// changelog.
func eachChange(path string, size int64, visit func(version uint64, at int64, operation string)) error {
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

	// Drop partial lines: one without its newline is torn, and one without its beginning may show a lower version.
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

		seconds, operation, _ := strings.Cut(rest, "|")
		at, _ := strconv.ParseInt(seconds, 10, 64) // 0 if it is missing

		visit(version, at, operation)
	}

	return nil
}
