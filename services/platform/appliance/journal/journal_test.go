package journal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
)

// fakeJournalctl is an in-memory journal whose cursor is a line number.
type fakeJournalctl struct {
	mu    sync.Mutex
	lines []string
	err   error
}

func (m *fakeJournalctl) log(lines ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.lines = append(m.lines, lines...)
}

func (m *fakeJournalctl) Run(_ context.Context, command ...string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.err != nil {
		return "", m.err
	}

	from := m.after(command)
	if from == len(m.lines) {
		return "", nil // journalctl prints no cursor without entries
	}

	return strings.Join(m.lines[from:], "\n") + fmt.Sprintf("\n-- cursor: %d\n", len(m.lines)), nil
}

func (m *fakeJournalctl) after(command []string) (from int) {
	for _, word := range command {
		_, _ = fmt.Sscanf(word, "--after-cursor=%d", &from)
	}

	return from
}

func (m *fakeJournalctl) Follow(ctx context.Context, line func(string), command ...string) error {
	for _, l := range m.lines[m.after(command):] {
		line(l)
	}

	<-ctx.Done()

	return errors.New("killed")
}

func newJournal(t *testing.T, m *fakeJournalctl) *Journal {
	t.Helper()

	return &Journal{Dir: filepath.Join(t.TempDir(), "journal"), Cursor: filepath.Join(t.TempDir(), "cursor"), Runner: m, Logger: zaptest.NewLogger(t)}
}

func (j *Journal) all(t *testing.T, lines int) []string {
	t.Helper()

	var got []string

	require.NoError(t, j.Tail(t.Context(), lines, false, func(line string) error {
		got = append(got, line)

		return nil
	}))

	return got
}

func TestFlushedEntriesSurvivePowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &fakeJournalctl{lines: []string{"one", "two"}}
		j := newJournal(t, m)

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		go func() { _ = j.Run(ctx) }()

		<-time.After(Interval)
		synctest.Wait()

		m.log("three")

		<-time.After(Interval)
		synctest.Wait()

		m.log("lost")
		require.Equal(t, []string{"one", "two", "three", "lost"}, j.all(t, 0))

		// Simulate a power cut: the journal and the cursor are volatile. No flush runs in the meantime.
		m.lines = []string{"started"}
		require.NoError(t, os.Remove(j.Cursor))

		require.Equal(t, []string{"one", "two", "three", "started"}, j.all(t, 0))
		require.Equal(t, []string{"three", "started"}, j.all(t, 2))
	})
}

func TestFinalFlushPersistsAllEntries(t *testing.T) {
	m := &fakeJournalctl{lines: []string{"one"}}
	j := newJournal(t, m)

	j.FinalFlush(t.Context())

	kept, err := os.ReadFile(j.file())
	require.NoError(t, err)
	require.Equal(t, "one\n", string(kept))
}

// A daemon that floods the log must not wear out the boot device.
func TestWritesAreBounded(t *testing.T) {
	m := &fakeJournalctl{}
	j := newJournal(t, m)

	for range 3 * MaxFileSize / MaxFlushSize {
		m.log(slices.Repeat([]string{strings.Repeat("x", 1<<10)}, 2*MaxFlushSize>>10)...)
		j.flush(t.Context())
	}

	for _, path := range []string{j.file(), j.rotatedFile()} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.LessOrEqual(t, info.Size(), int64(MaxFileSize))
		require.Greater(t, info.Size(), int64(MaxFlushSize)/2)
	}

	require.Regexp(t, `^-- \d+ bytes are left out here --$`, j.all(t, 0)[0])
}

func TestTailReturnsJournalctlError(t *testing.T) {
	m := &fakeJournalctl{err: errors.New("no such file")}
	j := newJournal(t, m)
	j.flush(t.Context())

	require.ErrorContains(t, j.Tail(t.Context(), 0, false, nil), "no such file")
}

func TestFollowContinuesAfterHistory(t *testing.T) {
	m := &fakeJournalctl{lines: []string{"one", "two"}}
	j := newJournal(t, m)
	j.flush(t.Context())

	ctx, cancel := context.WithCancel(t.Context())

	var got []string

	require.NoError(t, j.Tail(ctx, 1, true, func(line string) error {
		got = append(got, line)

		if line == "two" {
			m.log("three")
		} else {
			cancel()
		}

		return nil
	}))
	require.Equal(t, []string{"two", "three"}, got)

	gone := errors.New("the caller is gone")
	require.ErrorIs(t, j.Tail(t.Context(), 1, true, func(string) error { return gone }), gone)
}
