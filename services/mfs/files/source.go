package files

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Source describes a directory that holds metadata, and the version that can be recovered from it.
type Source struct {
	// Name identifies the source as NODE/KIND. Path is its directory on that node.
	Name, Path string
	// Version is the metadata version that the source reaches, and ID is the metadata ID. Both are 0 if nothing can be
	// loaded.
	Version, ID uint64
	// Time is the time of the last change.
	Time time.Time
	// Problem explains why nothing can be loaded, or why some changes are unusable.
	Problem string

	// base is the newest complete metadata file, and changes lists the changelogs that follow it. changelogOnly is
	// true if no metadata file has been written yet and the changelogs start at the very first change.
	base          string
	changes       []string
	changelogOnly bool
}

// span is a gapless run of changes in one changelog, from first to last inclusive.
type span struct {
	first, last uint64
	file        string
	// id is the metadata ID, if the span starts with the very first change.
	id uint64
}

// ReadSource reports what can be loaded from dir, which is the data directory of a master or a metalogger, or a copy
// of one. Unlike ReadStored by default, it reads every line to find gaps. It modifies nothing.
func ReadSource(dir string) (Source, error) {
	source := Source{Path: dir}

	err := source.readBase(dir)
	if err != nil {
		return source, err
	}

	spans, err := readChanges(dir, source.Version)
	if err != nil {
		return source, err
	}

	if source.base == "" && !source.startFromFirstChange(spans) {
		source.Problem = "there is no complete metadata file"

		return source, nil
	}

	source.extend(spans)

	return source, source.readTime()
}

// readBase finds the complete metadata file with the highest version.
func (s *Source) readBase(dir string) error {
	files, err := glob(dir, "metadata*")
	if err != nil {
		return err
	}

	for _, file := range files {
		found, err := readMetadata(file)
		if err != nil {
			return fmt.Errorf("read %s: %w", file, err)
		}

		if found.Version > s.Version {
			s.Version, s.ID, s.base = found.Version, found.ID, file
		}
	}

	return nil
}

// startFromFirstChange handles a file system that is too new to have a metadata file; mfsmaster writes one every hour.
// The very first change holds the metadata ID. It reports whether spans includes that change.
func (s *Source) startFromFirstChange(spans []span) bool {
	for _, run := range spans {
		if run.id != 0 {
			s.Version, s.ID, s.changelogOnly = 1, run.id, true

			return true
		}
	}

	return false
}

// extend advances s through the changes that follow its version without a gap.
func (s *Source) extend(spans []span) {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.first, b.first) })

	for _, run := range spans {
		if run.last < s.Version {
			continue
		}

		if run.first > s.Version {
			s.Problem = fmt.Sprintf("the changes %d to %d are missing, so later changes cannot be applied", s.Version, run.first-1)

			return
		}

		s.Version = run.last + 1

		if !slices.Contains(s.changes, run.file) {
			s.changes = append(s.changes, run.file)
		}
	}
}

// readTime sets s.Time to the latest modification time of the source's files.
func (s *Source) readTime() error {
	for _, file := range append([]string{s.base}, s.changes...) {
		if file == "" {
			continue
		}

		info, err := os.Stat(file)
		if err != nil {
			return err
		}

		if info.ModTime().After(s.Time) {
			s.Time = info.ModTime()
		}
	}

	return nil
}

// readChanges reads all changelogs in dir, except those that end before version from. A master's changelogs are named
// changelog.N.mfs; a metalogger's are changelog_ml.N.mfs and changelog_ml_back.N.mfs.
func readChanges(dir string, from uint64) ([]span, error) {
	files, err := glob(dir, "changelog*.mfs")
	if err != nil {
		return nil, err
	}

	var all []span

	for _, file := range files {
		if endsBefore(file, from) {
			continue
		}

		spans, err := readSpans(file)
		if err != nil {
			return nil, fmt.Errorf("read changelog %s: %w", file, err)
		}

		all = append(all, spans...)
	}

	return all, nil
}

// readEnds reads only the first and last change of each of a master's changelogs, from the newest back to the one that
// contains version from. It does not detect gaps within a changelog.
func readEnds(dir string, from uint64) ([]span, error) {
	files, err := glob(dir, "changelog.*.mfs")
	if err != nil {
		return nil, err
	}

	slices.SortFunc(files, func(a, b string) int { return cmp.Compare(age(a), age(b)) })

	var all []span

	for _, file := range files {
		first, err := firstLine(file)
		if err != nil {
			return nil, fmt.Errorf("read changelog %s: %w", file, err)
		}

		last, err := lastLine(file)
		if err != nil {
			return nil, fmt.Errorf("read changelog %s: %w", file, err)
		}

		if first == 0 || last.version == 0 {
			continue
		}

		all = append(all, span{first: first, last: last.version, file: file})

		if first <= from {
			break
		}
	}

	return all, nil
}

// age returns the number in a changelog's name. Number 0 is the current changelog.
func age(file string) int {
	number, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(file), "changelog."), ".")
	n, _ := strconv.Atoi(number)

	return n
}

// firstLine returns the version of the first change, or 0 if there is none.
func firstLine(path string) (uint64, error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer file.Close()

	line, err := bufio.NewReader(file).ReadString('\n')
	if errors.Is(err, io.EOF) {
		return 0, nil
	}

	number, _, _ := strings.Cut(line, ": ")
	version, _ := strconv.ParseUint(number, 10, 64) // 0 if it is not a number

	return version, err
}

func readSpans(path string) ([]span, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	var spans []span

	lines := bufio.NewReader(file)

	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			// A line without a newline is torn.
			return spans, nil
		}

		if err != nil {
			return nil, err
		}

		number, change, found := strings.Cut(line, ": ")

		version, err := strconv.ParseUint(number, 10, 64)
		if !found || err != nil {
			continue
		}

		if n := len(spans); n > 0 && (spans[n-1].last+1 == version || spans[n-1].last == version) {
			spans[n-1].last = version

			continue
		}

		spans = append(spans, span{version, version, path, firstID(version, change)})
	}
}

// firstID returns the metadata ID from the very first change, TIME|SETMETAID(ID), and 0 for any other change.
func firstID(version uint64, change string) uint64 {
	_, text, found := strings.Cut(strings.TrimSuffix(change, ")\n"), "|SETMETAID(")
	if version != 1 || !found {
		return 0
	}

	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0
	}

	return id
}
