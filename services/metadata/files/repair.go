package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CutTornChange removes what a power cut left after the last whole line of the
// changelogs in dir, and returns how many bytes that were. mfsmaster would append
// to it: the torn line and the next one would become one that nobody can read.
// What is removed was told to no client, in the safe mode: see the package's page.
// The changelog's journal goes with it: it may hold the torn line as well, and would put it where the next one
// stands by then.
func CutTornChange(dir string) (int64, error) {
	logs, err := filepath.Glob(filepath.Join(dir, "changelog.*.mfs"))
	if err != nil {
		return 0, fmt.Errorf("look for changelogs in %s: %w", dir, err)
	}

	var total int64

	for _, log := range logs {
		cut, err := cutTornEnd(log)
		if err != nil {
			return total, fmt.Errorf("cut the torn end off changelog %s: %w", log, err)
		}

		total += cut
	}

	if total == 0 {
		return 0, nil
	}

	return total, RetireJournal(dir)
}

// FlushChangelog has the last changelog in dir on the disk, and nothing of it in memory that isn't there.
// It is for an mfsmaster that was killed, or that has ended because it couldn't do so: what the next one reads
// and tells of must be there after a power cut as well. The kernel keeps in memory what it failed to write, and
// calls it written.
func FlushChangelog(dir string) error {
	file, err := os.Open(filepath.Join(dir, "changelog.0.mfs"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err != nil {
		return fmt.Errorf("flush the last changelog: %w", err)
	}
	defer file.Close()

	err = errors.Join(file.Sync(), unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
	if err != nil {
		return fmt.Errorf("flush the last changelog: %w", err)
	}

	return nil
}

func cutTornEnd(path string) (int64, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return 0, err
	}

	// There may be a week of changelogs, none of them in memory, and clients wait: a byte tells of one that is whole.
	var last [1]byte

	if _, err = file.ReadAt(last[:], max(0, info.Size()-1)); err == nil && last[0] == '\n' {
		return 0, nil
	}

	tail := make([]byte, min(info.Size(), tailSize))

	_, err = file.ReadAt(tail, info.Size()-int64(len(tail)))
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}

	torn := int64(len(tail) - 1 - bytes.LastIndexByte(tail, '\n'))
	if torn == 0 {
		return 0, nil
	}

	// So much without the end of a line is no changelog.
	if torn == tailSize {
		return 0, errors.New("it has no lines: it is damaged, and needs a person")
	}

	err = file.Truncate(info.Size() - torn)
	if err != nil {
		return 0, err
	}

	return torn, file.Sync()
}
