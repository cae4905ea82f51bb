//go:build vm

package failover

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// fillTimeout limits the whole fill.
const fillTimeout = 40 * time.Minute

// fileCounts returns the file counts in FILES (default "0") in ascending order, because files are only ever added.
func fileCounts() ([]int, error) {
	var all []int

	for _, word := range strings.Fields(cmp.Or(os.Getenv("FILES"), "0")) {
		files, err := strconv.Atoi(word)
		if err != nil || files < 0 {
			return nil, fmt.Errorf("FILES is %q: want non-negative integers", os.Getenv("FILES"))
		}

		all = append(all, files)
	}

	slices.Sort(all)

	return slices.Compact(all), nil
}

// maxFileCount returns the largest file count. An invalid FILES is reported later, by the benchmark.
func maxFileCount() int {
	all, _ := fileCounts()

	return slices.Max(append(all, 0))
}

// fill adds files until the cluster has at least that many.
func fill(b *testing.B, files int) {
	b.Helper()

	ctx, cancel := context.WithTimeout(b.Context(), fillTimeout)
	defer cancel()

	if err := suite.cluster.Fill(ctx, files); err != nil {
		b.Fatal(err)
	}
}
