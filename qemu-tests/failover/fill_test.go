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

	"antler/qemu-tests/lab"
)

const (
	// seedFiles are written one by one. Two levels of ten MooseFS snapshots each multiply them to copyFiles, which
	// make up one copy. After that, whole copies are snapshotted.
	seedFiles = 100
	copyFiles = 100 * seedFiles
	// fillTimeout limits the whole fill.
	fillTimeout = 40 * time.Minute
)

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

// sizeForFiles sizes the machines for that many files. A file takes about 250 bytes of memory, and a replica holds up
// to four metadata dumps and a week of changelogs.
func sizeForFiles(files int, options *lab.Options) {
	if files < copyFiles {
		return
	}

	options.MemoryMiB = 2048 + files>>11
	options.ReplicaSize = lab.ReplicaSize + int64(files)<<10
}

// filled records the directory that fill writes to, and the number of copies in it.
var filled struct {
	dir    string
	copies int
}

// fill adds files until the cluster has at least that many.
func fill(b *testing.B, files int) {
	b.Helper()

	if files == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(b.Context(), fillTimeout)
	defer cancel()

	run := func(command string) {
		_, err := suite.cluster.Machine("n3").Console().Run(ctx, command)
		if err != nil {
			b.Fatal(err)
		}
	}

	if filled.dir == "" {
		serving, err := suite.cluster.AwaitServing(ctx, "")
		if err != nil {
			b.Fatal(err)
		}

		// The quota counts a 64 KiB block for each file.
		filled.dir, err = suite.cluster.CreateVolume(ctx, serving, "many", 1<<40)
		if err != nil {
			b.Fatal(err)
		}

		run(fmt.Sprintf("(set -e; cd %s; mkdir seed tens copy; i=0; while [ $i -lt %d ]; do echo $i > seed/$i; i=$((i+1)); done)", filled.dir, seedFiles))

		for i := range 10 {
			run(fmt.Sprintf("mfsmakesnapshot %[1]s/seed %[1]s/tens/%[2]d", filled.dir, i))
		}

		for i := range 10 {
			run(fmt.Sprintf("mfsmakesnapshot %[1]s/tens %[1]s/copy/%[2]d", filled.dir, i))
		}
	}

	for ; filled.copies*copyFiles < files; filled.copies++ {
		run(fmt.Sprintf("mfsmakesnapshot %[1]s/copy %[1]s/%[2]d", filled.dir, filled.copies))

		if filled.copies%10 == 9 {
			suite.cluster.Logf("%d files", (filled.copies+1)*copyFiles)
		}
	}
}
