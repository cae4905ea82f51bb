// Package journal keeps a copy of the system's journal that outlives a power cut. The
// journal itself is in memory, since it is written to all the time and a card wears out. The
// copy is made in long intervals, and bounded in size and in what is written each time.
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
	// Interval between copies: what came after the last is lost with the power.
	Interval = 10 * time.Minute
	// MaxFile is the size in bytes of each of the two files of the copy.
	MaxFile = 4 << 20
	// MaxAtOnce is what a copy takes of what is new, in bytes. With Interval it bounds what
	// is written in a day to 36 MiB, whatever is said.
	MaxAtOnce = 256 << 10
	// LastTime is for the last copy, on a machine that goes down.
	LastTime = 3 * time.Second
)

// Runner runs a program and returns what it wrote.
type Runner interface {
	Run(ctx context.Context, command ...string) (string, error)
	// Follow calls line with each line until the program has ended, or ctx has.
	Follow(ctx context.Context, line func(string), command ...string) error
}

// Journal is the system's, with the copy of what it said before.
type Journal struct {
	// Dir of the copy, on a disk.
	Dir string
	// Cursor is a file in memory that says how far the copy goes: it is lost when the
	// journal is.
	Cursor string
	Runner Runner
	Logger *zap.Logger

	// mu is held while the copy is made or read.
	mu sync.Mutex
}

// Run copies each Interval until ctx ends, also where it is run anew in less.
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
			j.copy(ctx)
			timer.Reset(Interval)
		}
	}
}

// Last copies what is left on a machine that goes down. A card that hangs doesn't hold it up.
func (j *Journal) Last(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, LastTime)

	go func() {
		defer cancel()

		j.copy(ctx)
	}()

	<-ctx.Done()
}

// copy what is new. A failure costs a copy, and nothing else.
func (j *Journal) copy(ctx context.Context) {
	j.mu.Lock()
	defer j.mu.Unlock()

	text, cursor, err := j.news(ctx)
	if err == nil && text != "" {
		err = j.keep(text)
	}

	if err == nil {
		err = os.WriteFile(j.Cursor, []byte(cursor), 0o600)
	}

	if err != nil {
		j.Logger.Warn("copy the journal", zap.Error(err))
	}
}

// news are the lines that the copy lacks, and how far it goes with them.
func (j *Journal) news(ctx context.Context) (text, cursor string, err error) {
	known, err := os.ReadFile(j.Cursor)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", "", err
	}

	said, err := j.Runner.Run(ctx, command(string(known), "--show-cursor")...)
	if err != nil {
		return "", "", err
	}

	text, cursor, told := strings.Cut("\n"+said, "\n"+cursorMark)
	if !told {
		cursor = string(known)
	}

	return strings.TrimPrefix(text, "\n"), strings.TrimSpace(cursor), nil
}

// cursorMark is before the cursor that journalctl ends with.
const cursorMark = "-- cursor: "

// command asks for what came after the cursor; "" is all.
func command(cursor string, options ...string) []string {
	asks := append([]string{"journalctl", "--quiet", "--no-pager", "--no-hostname", "--output=short-iso"}, options...)
	if cursor != "" {
		asks = append(asks, "--after-cursor="+cursor)
	}

	return asks
}

// keep appends the end of the text to the copy.
func (j *Journal) keep(text string) error {
	if left := len(text) - MaxAtOnce; left > 0 {
		_, whole, _ := strings.Cut(text[left:], "\n")
		text = fmt.Sprintf("-- %d bytes are left out here --\n%s", len(text)-len(whole), whole)
	}

	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}

	err := os.MkdirAll(j.Dir, 0o700)
	if err != nil {
		return err
	}

	if info, err := os.Stat(j.file()); err == nil && info.Size()+int64(len(text)) > MaxFile {
		err = os.Rename(j.file(), j.older())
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

func (j *Journal) file() string  { return filepath.Join(j.Dir, "system.log") }
func (j *Journal) older() string { return j.file() + ".1" }

// Tail gives the last lines to each (0: all), those from before the last start included,
// and goes on with new ones until ctx ends if follow is set.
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

	// Whoever reads ends it.
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}

	return nil
}

// read the copy, and what it lacks.
func (j *Journal) read(ctx context.Context) (lines []string, cursor string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()

	var all bytes.Buffer

	for _, path := range []string{j.older(), j.file()} {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, "", err
		}

		all.Write(text)
	}

	news, cursor, err := j.news(ctx)
	if err != nil {
		return nil, "", err
	}

	all.WriteString(news)

	for line := range strings.Lines(all.String()) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}

	return lines, cursor, nil
}
