// Package journal persists a copy of the systemd journal so that it survives a power cut. The journal itself stays in
// memory, because constant writes would wear out an SD card. The copy is flushed at long intervals, and both its size
// and each flush are bounded.
package journal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	// Interval is the time between flushes. A power cut loses the entries since the last flush.
	Interval = 10 * time.Minute
	// MaxFileSize is the size limit, in bytes, of each of the two log files.
	MaxFileSize = 4 << 20
	// MaxFlushSize is the most that one flush writes, in bytes. Together with Interval, it limits writes to 36 MiB a
	// day regardless of the log volume.
	MaxFlushSize = 256 << 10
	// FinalFlushTimeout limits the flush during a host shutdown.
	FinalFlushTimeout = 3 * time.Second
)

// Runner runs a command and returns its output.
type Runner interface {
	Run(ctx context.Context, command ...string) (string, error)
	// Follow calls line for each output line until the command exits or ctx is done.
	Follow(ctx context.Context, line func(string), command ...string) error
}

// Journal combines the systemd journal with the persistent copy of its earlier entries.
type Journal struct {
	// Dir is the directory of the persistent copy.
	Dir string
	// Cursor is the path of a volatile file that holds the cursor of the last flushed entry. It is lost together with
	// the journal.
	Cursor string
	Runner Runner
	Logger *zap.Logger

	// mu is held while the copy is written or read.
	mu sync.Mutex
}

// Run flushes the journal every Interval until ctx is done. It keeps that schedule across restarts of antlerd.
func (j *Journal) Run(ctx context.Context) error {
	wait := Interval
	if last, err := os.Stat(j.Cursor); err == nil {
		wait = min(wait, time.Until(last.ModTime().Add(Interval)))
	}

	timer := time.NewTimer(wait)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			j.flush(ctx)
			timer.Reset(Interval)
		}
	}
}

// FinalFlush flushes the remaining entries during a host shutdown. It returns after FinalFlushTimeout even if the disk
// hangs.
func (j *Journal) FinalFlush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, FinalFlushTimeout)

	go func() {
		defer cancel()

		j.flush(ctx)
	}()

	<-ctx.Done()
}

// flush persists the new entries. A failure is only logged.
func (j *Journal) flush(ctx context.Context) {
	j.mu.Lock()
	defer j.mu.Unlock()

	text, cursor, err := j.unflushed(ctx)
	if err == nil && text != "" {
		err = j.appendToFile(text)
	}

	if err == nil {
		err = os.WriteFile(j.Cursor, []byte(cursor), 0o600)
	}

	if err != nil {
		j.Logger.Warn("failed to flush the journal", zap.Error(err))
	}
}

// unflushed returns the entries that have not been flushed, and the cursor of the last one.
func (j *Journal) unflushed(ctx context.Context) (text, cursor string, err error) {
	lastCursor, err := os.ReadFile(j.Cursor)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}

	output, err := j.Runner.Run(ctx, command(string(lastCursor), "--show-cursor")...)
	if err != nil {
		return "", "", err
	}

	text, cursor, found := strings.Cut("\n"+output, "\n"+cursorPrefix)
	if !found {
		cursor = string(lastCursor)
	}

	return strings.TrimPrefix(text, "\n"), strings.TrimSpace(cursor), nil
}

// cursorPrefix precedes the cursor on the last line of journalctl's output.
const cursorPrefix = "-- cursor: "

// command returns the journalctl command that prints the entries after cursor, or all entries if cursor is empty.
func command(cursor string, options ...string) []string {
	args := append([]string{"journalctl", "--quiet", "--no-pager", "--no-hostname", "--output=short-iso"}, options...)
	if cursor != "" {
		args = append(args, "--after-cursor="+cursor)
	}

	return args
}

// appendToFile appends text to the copy, and rotates the file if it is full. Only the last MaxFlushSize bytes of text
// are kept.
func (j *Journal) appendToFile(text string) error {
	if excess := len(text) - MaxFlushSize; excess > 0 {
		_, tail, _ := strings.Cut(text[excess:], "\n")
		text = fmt.Sprintf("-- %d bytes are left out here --\n%s", len(text)-len(tail), tail)
	}

	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}

	err := os.MkdirAll(j.Dir, 0o700)
	if err != nil {
		return err
	}

	if info, err := os.Stat(j.file()); err == nil && info.Size()+int64(len(text)) > MaxFileSize {
		err = os.Rename(j.file(), j.rotatedFile())
		if err != nil {
			return err
		}
	}

	file, err := os.OpenFile(j.file(), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}

	_, err = file.WriteString(text)

	return errors.Join(err, file.Sync(), file.Close())
}

func (j *Journal) file() string        { return filepath.Join(j.Dir, "system.log") }
func (j *Journal) rotatedFile() string { return j.file() + ".1" }

// Tail calls each for the last lines of the journal (0 means all), including those from earlier boots. If follow is
// set, it continues with new lines until ctx is done.
func (j *Journal) Tail(ctx context.Context, lines int, follow bool, each func(line string) error) error {
	all, cursor, err := j.read(ctx)
	if err != nil {
		return err
	}

	if lines > 0 && len(all) > lines {
		all = all[len(all)-lines:]
	}

	for _, line := range all {
		err = each(line)
		if err != nil {
			return err
		}
	}

	if !follow {
		return nil
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	err = j.Runner.Follow(ctx, func(line string) {
		if err := each(line); err != nil {
			cancel(err)
		}
	}, command(cursor, "--follow", "--no-tail")...)
	if ctx.Err() == nil {
		return err
	}

	// Cancellation by the caller is the normal way to stop following.
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}

	return nil
}

// read returns the persistent copy followed by the unflushed entries.
func (j *Journal) read(ctx context.Context) (lines []string, cursor string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()

	var all bytes.Buffer

	for _, path := range []string{j.rotatedFile(), j.file()} {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, "", err
		}

		all.Write(text)
	}

	recent, cursor, err := j.unflushed(ctx)
	if err != nil {
		return nil, "", err
	}

	all.WriteString(recent)

	for line := range strings.Lines(all.String()) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}

	return lines, cursor, nil
}
