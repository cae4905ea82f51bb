package follower

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strconv"
)

const (
	// firstStep is how far from its end a changelog is first searched. That is enough for a follower that keeps up.
	firstStep = 16 << 10
	// batchSize exceeds the longest changelog line, 200,000 bytes (MAXLOGLINESIZE in mfsmaster's changelog.c).
	batchSize = 256 << 10
)

// errTorn means that a changelog ends in the middle of a line.
var errTorn = errors.New("the last line is incomplete")

// versionOf returns the version with which a changelog line begins.
func versionOf(line []byte) (uint64, bool) {
	number, _, found := bytes.Cut(line, []byte(": "))
	version, err := strconv.ParseUint(string(number), 10, 64)

	return version, found && err == nil
}

// seek returns the offset of a line at or before the given version, and false if there is none. It searches from the
// end in doubling steps, so its cost depends only on what follows that version.
func seek(log *io.SectionReader, version uint64) (int64, bool, error) {
	for step := int64(firstStep); ; step *= 2 {
		from := max(0, log.Size()-step)

		offset, line, err := lineAfter(log, from)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, false, err
		}

		if found, ok := versionOf(line); ok && found <= version {
			return offset, true, nil
		}

		if from == 0 {
			return 0, false, nil
		}
	}
}

// lineAfter returns the first line that begins after offset, or at offset 0, and where it begins.
func lineAfter(log *io.SectionReader, offset int64) (int64, []byte, error) {
	reader := bufio.NewReader(io.NewSectionReader(log, offset, log.Size()-offset))

	if offset > 0 {
		partial, err := reader.ReadBytes('\n')
		if err != nil {
			return 0, nil, err
		}

		offset += int64(len(partial))
	}

	line, err := reader.ReadBytes('\n')

	return offset, line, err
}

// eachBatch passes the changelog from offset on to visit, in batches of complete lines. If something follows the last
// of them, it returns errTorn.
func eachBatch(log *io.SectionReader, offset int64, visit func(lines []byte) error) error {
	buffer := make([]byte, min(batchSize, log.Size()-offset))

	for offset < log.Size() {
		n, err := log.ReadAt(buffer, offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}

		complete := bytes.LastIndexByte(buffer[:n], '\n') + 1
		if complete == 0 {
			return errTorn
		}

		err = visit(buffer[:complete])
		if err != nil {
			return err
		}

		offset += int64(complete)
	}

	return nil
}
