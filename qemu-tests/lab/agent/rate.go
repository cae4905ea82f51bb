package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// changelogLine has the typical length of a line in mfsmaster's changelog.
const changelogLine = "1234567: 1766400000|CREATE(2345,a-file-of-the-workload,f,0,420,18,0,0,0):2346\n"

// measure repeats one kind of operation for a fixed time and prints the count. It appends lines, overwrites blocks,
// changes names or writes small files.
func measure(args []string) error {
	limit, err := time.ParseDuration(args[len(args)-1])
	if err != nil {
		return err
	}

	switch args[0] {
	case "lines":
		return lines(args[1], limit)
	case "blocks":
		return blocks(args[1], limit)
	}

	workers, err := strconv.Atoi(args[2])
	if err != nil {
		return err
	}

	do := names
	if args[0] == "files" {
		do = files
	}

	return inOwnDirectories(args[1], workers, limit, do)
}

// lines appends to a file as mfsmaster does with CHANGELOG_SAVE_MODE 2: it syncs each line before it writes the next.
func lines(path string, limit time.Duration) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer file.Close()

	return rate(1, limit, func(int) (int, error) {
		_, err := file.WriteString(changelogLine)

		return 1, errors.Join(err, file.Sync())
	})
}

const (
	blockSize = 4096
	blockFile = 1 << 20
)

// blocks overwrites a preallocated file one block at a time, each with a single synchronous write.
func blocks(path string, limit time.Duration) error {
	if err := os.WriteFile(path, make([]byte, blockFile), 0o644); err != nil {
		return err
	}

	file, err := os.OpenFile(path, os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	if err := file.Sync(); err != nil {
		return err
	}

	// O_DIRECT needs a page-aligned buffer.
	block, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}

	copy(block, changelogLine)

	at := int64(0)

	return rate(1, limit, func(int) (int, error) {
		_, err := file.WriteAt(block, at)
		at = (at + blockSize) % blockFile

		return 1, err
	})
}

// inOwnDirectories runs each worker in its own directory, because the kernel serializes the changes to one directory.
func inOwnDirectories(parent string, workers int, limit time.Duration, do func(dir string) (int, error)) error {
	dirs := make([]string, workers)

	for worker := range workers {
		dirs[worker] = filepath.Join(parent, fmt.Sprint("worker", worker))

		if err := os.MkdirAll(dirs[worker], 0o755); err != nil {
			return err
		}
	}

	return rate(workers, limit, func(worker int) (int, error) { return do(dirs[worker]) })
}

// names creates, renames and removes a directory, which changes only metadata.
func names(dir string) (int, error) {
	first, second := filepath.Join(dir, "a"), filepath.Join(dir, "b")

	return 3, errors.Join(os.Mkdir(first, 0o755), os.Rename(first, second), os.Remove(second))
}

// files creates, syncs and removes a small file.
func files(dir string) (int, error) {
	file, err := os.Create(filepath.Join(dir, "file"))
	if err != nil {
		return 0, err
	}

	_, err = file.WriteString(changelogLine)

	return 1, errors.Join(err, file.Sync(), file.Close(), os.Remove(file.Name()))
}

// rate runs do repeatedly in each worker until the time limit, and prints the total count.
func rate(workers int, limit time.Duration, do func(worker int) (int, error)) error {
	var group errgroup.Group

	done, end := make([]float64, workers), time.Now().Add(limit)

	for worker := range workers {
		group.Go(func() error {
			for from := time.Now(); from.Before(end); from = time.Now() {
				n, err := do(worker)
				if err != nil {
					return err
				}

				done[worker] += float64(n) * completedFraction(end.Sub(from), time.Since(from))
			}

			return nil
		})
	}

	err := group.Wait()
	total := 0.0

	for _, n := range done {
		total += n
	}

	fmt.Printf("%.3f\n", total)

	return err
}

// completedFraction returns the fraction of an operation that fell within the remaining time. Counting the last
// operation in full would favor slow systems, and omitting it would favor fast ones.
func completedFraction(left, took time.Duration) float64 {
	if took <= left {
		return 1
	}

	return left.Seconds() / took.Seconds()
}
