package files

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// CutTornChange truncates each changelog in dir after its last complete line, and returns the number of bytes removed.
// A power cut can leave a torn line. mfsmaster would append to it, merging it with the next line into one that cannot
// be parsed. In safe mode, the removed change was never acknowledged to a client; see docs/design/durability.md.
//
// If anything was removed, the journal is retired too. It may also hold the torn line, and replaying it would
// overwrite the line that has been written there since.
func CutTornChange(dir string) (int64, error) {
	logs, err := glob(dir, "changelog.*.mfs")
	if err != nil {
		return 0, fmt.Errorf("list changelogs in %s: %w", dir, err)
	}

	var total int64

	for _, log := range logs {
		cut, err := cutTornEnd(log)
		if err != nil {
			return total, fmt.Errorf("truncate the torn line of changelog %s: %w", log, err)
		}

		total += cut
	}

	if total == 0 {
		return 0, nil
	}

	return total, RetireJournal(dir)
}

// FlushChangelog syncs the current changelog in dir and drops it from the page cache. Call it after mfsmaster was
// killed, or exited because it could not sync: every change that the next mfsmaster reads and serves must survive a
// power cut. Dropping the cache matters because the kernel keeps pages whose writeback failed and marks them clean.
func FlushChangelog(dir string) error {
	err := Flush(filepath.Join(dir, "changelog.0.mfs"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("flush the current changelog: %w", err)
	}

	return nil
}

// Flush syncs a file and drops it from the page cache, so that the next read shows what is on the disk.
func Flush(path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}

	defer file.Close()

	return errors.Join(file.Sync(), dropCache(file))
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

	// Fast path: the last byte shows whether a changelog is complete. There may be a week of uncached changelogs, and
	// clients are waiting.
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

	// No valid changelog has a line this long.
	if torn == tailSize {
		return 0, errors.New("no complete line at the end of the file: the changelog is corrupt and needs manual repair")
	}

	err = file.Truncate(info.Size() - torn)
	if err != nil {
		return 0, err
	}

	return torn, file.Sync()
}
