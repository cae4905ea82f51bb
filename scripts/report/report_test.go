package main

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParse(t *testing.T) {
	const output = `=== RUN   TestA
=== RUN   TestA/one
=== PAUSE TestA/one
=== RUN   TestA/two
    a_test.go:9: fine
=== CONT  TestA/one
    a_test.go:7: broken
--- FAIL: TestA (1.50s)
    --- PASS: TestA/two (0.25s)
    --- FAIL: TestA/one (1.00s)
=== RUN   TestB
    a_test.go:20: needs root
--- SKIP: TestB (0.00s)
FAIL
`

	require.Equal(t, report{Name: "a", Skipped: []string{"TestB"}, Cases: []result{
		{Name: "TestA", Figures: map[string]int64{"duration_ms": 1500}},
		{Name: "TestA/two", Passed: true, Figures: map[string]int64{"duration_ms": 250}},
		{Name: "TestA/one", Figures: map[string]int64{"duration_ms": 1000}, Failures: []string{"a_test.go:7: broken"}},
	}}, parse("a", output, errors.New("exit status 1"), time.Time{}))
}

func TestRunKeepsOutputAndExitCode(t *testing.T) {
	const line = "--- PASS: TestA (0.00s)"

	for script, want := range map[string]struct {
		code   int
		passed []bool
	}{
		"exit 0": {0, []bool{true}},
		"exit 3": {3, []bool{true, false}},
	} {
		var (
			out     strings.Builder
			written report
			passed  []bool
		)

		path := filepath.Join(t.TempDir(), "reports", "suite.json")

		code, err := run(t.Context(), path, []string{"sh", "-c", "echo '" + line + "'; " + script}, &out)
		require.NoError(t, err)
		require.Equal(t, want.code, code)
		require.Equal(t, line+"\n", out.String())

		content, err := os.ReadFile(path)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(content, &written))
		require.Equal(t, "suite", written.Name)

		for _, c := range written.Cases {
			passed = append(passed, c.Passed)
		}

		require.Equal(t, want.passed, passed)
	}
}

func TestRunReportsMissingCommand(t *testing.T) {
	dir := t.TempDir()

	code, err := run(t.Context(), filepath.Join(dir, "suite.json"), []string{filepath.Join(dir, "go")}, &strings.Builder{})
	require.ErrorIs(t, err, os.ErrNotExist)
	require.Equal(t, 1, code)
	require.FileExists(t, filepath.Join(dir, "suite.json"))
}
