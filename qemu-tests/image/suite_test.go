//go:build vm

package image

import (
	"context"
	"flag"
	"fmt"
	"math"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// suite collects the results for build/reports/image.json.
var suite lab.Report

func TestMain(m *testing.M) {
	suite.Name = "image"
	code := m.Run()

	// A run with a filter, such as ONLY=Upgrade, keeps the earlier results of the other tests.
	suite.Partial = flag.Lookup("test.run").Value.String() != ""

	if err := suite.Write(root+"build/reports", os.Stdout); err != nil {
		fmt.Println(err)

		code = 1
	}

	exit(code)
}

func exit(code int) { os.Exit(code) }

// report adds the test to the report when it finishes, with the figures recorded by then.
func report(t *testing.T, promise string) (figures map[string]any) {
	t.Helper()

	figures = map[string]any{}

	t.Cleanup(func() {
		suite.Add(lab.Case{Name: strings.TrimPrefix(t.Name(), "Test"), Promise: promise, Passed: !t.Failed(), Figures: figures})
	})

	return figures
}

// seconds returns the elapsed time in seconds, rounded for the report.
func seconds(since time.Time) float64 {
	return time.Since(since).Round(100 * time.Millisecond).Seconds()
}

// recordWrites records how many MB were written to each of the machine's partitions since the counters in before, and
// returns the current counters.
func recordWrites(ctx context.Context, t *testing.T, m *lab.Machine, figures map[string]any, when string, before map[string]int64) map[string]int64 {
	t.Helper()

	now, err := m.BytesWritten(ctx)
	if err != nil {
		t.Fatal(err)
	}

	for name, bytes := range now {
		figures[when+"_written_mb_"+name] = math.Round(float64(bytes-before[name])/1e4) / 100
	}

	return now
}

// mebibytes returns a file's apparent size and its allocated size in MiB.
func mebibytes(t *testing.T, path string) (size, allocated float64) {
	t.Helper()

	var stat syscall.Stat_t
	if err := syscall.Stat(root+path, &stat); err != nil {
		t.Fatal(err)
	}

	const tenths = (1 << 20) / 10

	return float64(stat.Size/tenths) / 10, float64(stat.Blocks*512/tenths) / 10
}
