package files

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// idle is the no-op change, which only increments the version (do_idle in mfsmaster's restore.c).
const idle = "IDLE()"

// IdleUnknownSessions replaces the changes in dir that refer to unknown sessions with IDLE(), and returns how many it
// replaced.
//
// mfsmaster omits a session that its client has closed from the metadata dump (closed in sessions_store, sessions.c).
// It logs the session's removal only later (SESDEL in sessions_check), and much later during the first minutes after
// it starts. Starting from a dump written in between fails at that change with "Bad session id". The omitted sessions
// hold no state, because their clients' files were closed.
//
// Version numbers and all other changes are preserved. If the sessions or their changes have an unknown format,
// nothing is modified.
func IdleUnknownSessions(dir string) (int, error) {
	source := Source{Path: dir}

	err := source.readBase(dir)
	if err != nil || source.base == "" {
		return 0, err
	}

	sessions, readable, err := readSessions(source.base)
	if err != nil || !readable {
		return 0, err
	}

	logs, err := filepath.Glob(filepath.Join(dir, "changelog.*.mfs"))
	if err != nil {
		return 0, err
	}

	logs = slices.DeleteFunc(logs, func(log string) bool { return endsBefore(log, source.Version) })

	unknown, err := unknownSessions(logs, source.Version, sessions)
	if err != nil || len(unknown) == 0 {
		return 0, err
	}

	for _, log := range logs {
		err = idleChanges(log, unknown)
		if err != nil {
			return 0, fmt.Errorf("rewrite %s: %w", log, err)
		}
	}

	return len(unknown), nil
}

// Layout of a metadata file's sections. A section header holds a name, a version and the length of the body. Only this
// version of the sessions section is supported; see sessions_store.
const (
	sectionHeader   = 16
	sessionsSection = "SESS 1.6"
	sessionsHead    = 6
	sessionSize     = 61
	// infoLength is the offset, in a session record, of the length of the text that follows the record.
	infoLength = 12
)

// readSessions returns the session IDs in a metadata file, and reports whether it could parse them.
func readSessions(path string) (map[uint32]bool, bool, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, false, err
	}
	defer file.Close()

	_, err = file.Seek(24, io.SeekStart)

	for err == nil {
		header := make([]byte, sectionHeader)

		_, err = io.ReadFull(file, header)
		if err != nil || string(header) == eofMark {
			break
		}

		length := binary.BigEndian.Uint64(header[8:])

		if string(header[:8]) == sessionsSection && length < 1<<30 {
			section := make([]byte, length)

			_, err = io.ReadFull(file, section)
			if err != nil {
				break
			}

			ids, readable := parseSessions(section)

			return ids, readable, nil
		}

		_, err = file.Seek(int64(length), io.SeekCurrent)
	}

	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}

	return nil, false, err
}

func parseSessions(section []byte) (map[uint32]bool, bool) {
	ids := map[uint32]bool{}

	if len(section) < sessionsHead {
		return nil, false
	}

	for rest := section[sessionsHead:]; len(rest) >= sessionSize; {
		id := binary.BigEndian.Uint32(rest)
		if id == 0 {
			return ids, true
		}

		size := sessionSize + int(binary.BigEndian.Uint32(rest[infoLength:]))
		if size > len(rest) {
			return nil, false
		}

		ids[id] = true
		rest = rest[size:]
	}

	return nil, false
}

// sessionChange is a change that creates a session or requires one to exist.
type sessionChange struct {
	version        uint64
	added, deleted bool
	// id is the session ID, or 0 if it cannot be parsed.
	id uint32
}

// unknownSessions returns the versions of the changes, starting at version from, that refer to a session that does not
// exist.
func unknownSessions(logs []string, from uint64, sessions map[uint32]bool) (map[uint64]bool, error) {
	var changes []sessionChange

	for _, log := range logs {
		err := eachLine(log, func(line []byte) error {
			if c, ok := parseSessionChange(line); ok && c.version >= from {
				changes = append(changes, c)
			}

			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("read changelog %s: %w", log, err)
		}
	}

	slices.SortFunc(changes, func(a, b sessionChange) int { return cmp.Compare(a.version, b.version) })

	unknown := map[uint64]bool{}

	for i, c := range changes {
		switch {
		case c.id == 0:
			return map[uint64]bool{}, nil
		// The same change appears in two files.
		case i > 0 && changes[i-1].version == c.version:
		case c.added:
			sessions[c.id] = true
		case !sessions[c.id]:
			unknown[c.version] = true
		case c.deleted:
			delete(sessions, c.id)
		}
	}

	return unknown, nil
}

// parseSessionChange parses "VERSION: TIME|SESDEL(ID)" and the other session changes.
func parseSessionChange(line []byte) (sessionChange, bool) {
	// Fast path: most lines are not session changes.
	if !bytes.Contains(line, []byte("|SES")) {
		return sessionChange{}, false
	}

	number, change, found := strings.Cut(strings.TrimSuffix(string(line), "\n"), ": ")
	_, change, separated := strings.Cut(change, "|")

	version, err := strconv.ParseUint(number, 10, 64)
	if !found || !separated || err != nil {
		return sessionChange{}, false
	}

	name, arguments, _ := strings.Cut(change, "(")
	out := sessionChange{version: version, added: name == "SESADD", deleted: name == "SESDEL"}

	var text string

	switch name {
	case "SESADD":
		// The format is SESADD(...):ID. The arguments are escaped.
		_, text, _ = strings.Cut(arguments, "):")
	case "SESDEL", "SESCONNECTED", "SESDISCONNECTED":
		text = strings.TrimSuffix(arguments, ")")
	default:
		return sessionChange{}, false
	}

	id, err := strconv.ParseUint(text, 10, 32)
	if err == nil {
		out.id = uint32(id)
	}

	return out, true
}

// idleChanges rewrites the changelog at path, replacing the changes with the given versions by IDLE(). It does not
// touch a file that has none of them.
func idleChanges(path string, versions map[uint64]bool) error {
	var (
		out     bytes.Buffer
		changed bool
	)

	err := eachLine(path, func(line []byte) error {
		if c, ok := parseSessionChange(line); ok && versions[c.version] {
			head, _, _ := bytes.Cut(line, []byte("|"))
			// Pad to the original length: the journal's notes are valid only for a changelog of a specific length.
			line = fmt.Appendf(nil, "%s|%-*s\n", head, len(line)-len(head)-len("|\n"), idle)
			changed = true
		}

		_, err := out.Write(line)

		return err
	})
	if err != nil || !changed {
		return err
	}

	return replaceFile(path, out.Bytes())
}

// eachLine calls each for every line of a file, including the newline, which the last line may lack.
func eachLine(path string, each func(line []byte) error) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()

	lines := bufio.NewReaderSize(file, 1<<20)

	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			if err := each(line); err != nil {
				return err
			}
		}

		if errors.Is(err, io.EOF) {
			return nil
		}

		if err != nil {
			return err
		}
	}
}

// rewriteTemp is the temporary file for rewriting a changelog.
const rewriteTemp = ".mending"

// replaceFile atomically and durably replaces a file's content, preserving its owner and mode.
func replaceFile(path string, content []byte) error {
	access, err := accessOf(path)
	if err != nil {
		return err
	}

	// mfsmaster never reads this name. Leftovers from a power cut are overwritten.
	temporary := filepath.Join(filepath.Dir(path), rewriteTemp)

	file, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, access.mode)
	if err != nil {
		return err
	}

	_, err = file.Write(content)

	err = errors.Join(err, file.Chown(access.uid, access.gid), file.Sync(), file.Close())
	if err == nil {
		err = os.Rename(temporary, path)
	}

	if err != nil {
		return errors.Join(err, os.Remove(temporary))
	}

	return syncPath(filepath.Dir(path))
}
