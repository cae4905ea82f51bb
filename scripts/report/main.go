// Command report runs a `go test -v` command and writes its results to a JSON file, in the format of the VM suites'
// reports (qemu-tests/lab). It passes on the command's output and exit code unchanged.
//
//	report build/reports/NAME.json go test -v ./...
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: report FILE COMMAND...")
		os.Exit(2)
	}

	code, err := run(context.Background(), os.Args[1], os.Args[2:], os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)

		code = max(code, 1)
	}

	os.Exit(code)
}

// run runs the command, writes its report to path, and returns its exit code.
func run(ctx context.Context, path string, argv []string, out io.Writer) (int, error) {
	// An interrupted run must not leave the previous run's report.
	err := os.Remove(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}

	var output bytes.Buffer

	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = io.MultiWriter(out, &output), os.Stderr

	failure := cmd.Run()

	err = write(path, parse(strings.TrimSuffix(filepath.Base(path), ".json"), output.String(), failure, time.Now().Round(time.Second)))

	// The code is -1 if the command did not start, or was killed.
	code := cmd.ProcessState.ExitCode()
	if code < 0 {
		return 1, errors.Join(failure, err)
	}

	return code, err
}

func write(path string, r report) error {
	content, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}

	err = os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		return err
	}

	return os.WriteFile(path, append(content, '\n'), 0o644)
}
