package handler

import (
	"context"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"antler/api/constants"
)

func TestAskRefusesOnTimeout(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()

	assert.Equal(t, Refused, ask(ctx, filepath.Join(t.TempDir(), "none"), "fence-peer meta ipv4 10.0.0.2\n"))
}

func TestOtherHandlersSucceedWithoutAsking(t *testing.T) {
	nothing := func(string) string { return "" }

	for _, name := range []string{"split-brain", "before-resync-target", "pri-on-incon-degr", "future-handler"} {
		assert.Zero(t, Main([]string{name, "minor-0"}, nothing, "/nowhere"))
	}
}

// Socket is a literal, so that the handler imports no other package of Antler.
func TestSocketIsInRunDir(t *testing.T) {
	assert.Equal(t, constants.RunDir, filepath.Dir(Socket))
}

// For any input, only the answer 4 resumes writes.
func FuzzParseAnswer(f *testing.F) {
	for _, line := range []string{"4\n", "1 not the holder\n", "7\n", "5\n", "44\n", "", "4x"} {
		f.Add(line)
	}

	f.Fuzz(func(t *testing.T, line string) {
		code, err := parseAnswer(line)
		if err == nil && code != Outdated && code != Refused {
			t.Errorf("%q returned %d", line, code)
		}

		if number, _ := strconv.Atoi(strings.Fields(line + " none")[0]); err == nil && code == Outdated && number != Outdated {
			t.Errorf("%q resumed writes", line)
		}
	})
}
