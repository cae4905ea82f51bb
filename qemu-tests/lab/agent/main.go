// Command agent is the lab's client inside a guest. It works on a MooseFS mount and reports each call and each result to
// the host over a virtio-serial port or a pipe as they happen, so that the record survives a power cut of the guest.
//
//	agent work DIR SEED N [MIN:]MAX [MASTER]  run N workers until SIGTERM, with a pause of MIN to MAX after each
//	                                          operation; the master's address enables the mixed workload
//	agent walk DIR PATH=N...                  report every entry, and for each PATH also the hash of its first N bytes
//	agent order LOG PAGE                      count in two files until SIGTERM, in PAGE only after an fsync of LOG
//	agent lines|blocks PATH TIME              append lines or overwrite blocks synchronously, and print the count
//	agent names|files DIR N TIME              run N workers that change names or write small files, and print the count
//	agent lock PATH [keep]                    take a file's locks and print which were free; keep holds them until SIGTERM
//	agent probe|save HOST                     print the metadata version of that master, or make it save its metadata
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"antler/qemu-tests/lab/history"
)

const portDir = "/sys/class/virtio-ports"

func main() {
	err := run(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "agent:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	// These commands print to standard output, and do not need the port to the host.
	switch {
	case len(args) == 3 && (args[0] == "lines" || args[0] == "blocks"), len(args) == 4 && (args[0] == "names" || args[0] == "files"):
		return measure(args)
	case len(args) == 3 && args[0] == "order":
		return order(args[1], args[2])
	case len(args) >= 2 && args[0] == "lock":
		return lock(args[1], slices.Contains(args[2:], "keep"))
	case len(args) == 2 && args[0] == "probe":
		return probeMaster(args[1])
	case len(args) == 2 && args[0] == "save":
		return saveMetadata(args[1])
	}

	host, err := openHost()
	if err != nil {
		return err
	}

	switch {
	case len(args) == 5 && args[0] == "work":
		return work(host, args[1], args[2], args[3], args[4], "")
	case len(args) == 6 && args[0] == "work":
		return work(host, args[1], args[2], args[3], args[4], args[5])
	case len(args) >= 2 && args[0] == "walk":
		heads, err := parseHeads(args[2:])
		if err != nil {
			return err
		}

		return walk(host, args[1], heads)
	}

	return errors.New("usage: agent work DIR SEED WORKERS THINK [MASTER] | walk DIR [PATH=N...] | order LOG PAGE | lines|blocks PATH TIME | names|files DIR N TIME | lock PATH [keep] | probe|save HOST")
}

// host is the guest's connection to the lab.
type host struct {
	mu   sync.Mutex
	port *os.File
}

// openHost opens the pipe of a native machine, or else the port. It finds the port by its name in sysfs, because udev
// may not have created a link to it.
func openHost() (*host, error) {
	if pipe, err := os.OpenFile(history.PipePath, os.O_WRONLY, 0); err == nil {
		return &host{port: pipe}, nil
	}

	ports, err := filepath.Glob(portDir + "/*/name")
	if err != nil {
		return nil, err
	}

	for _, name := range ports {
		content, _ := os.ReadFile(name)
		if string(content) != "antler.lab\n" {
			continue
		}

		port, err := os.OpenFile("/dev/"+filepath.Base(filepath.Dir(name)), os.O_WRONLY, 0)
		if err != nil {
			return nil, fmt.Errorf("open the port to the host: %w", err)
		}

		return &host{port: port}, nil
	}

	return nil, errors.New("no virtio-serial port is named antler.lab")
}

func (h *host) send(message history.Message) error {
	line, err := json.Marshal(message)
	if err != nil {
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	_, err = h.port.Write(append(line, '\n'))

	return err
}

func work(h *host, dir, seed, workers, think, master string) error {
	base, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		return fmt.Errorf("seed %q: %w", seed, err)
	}

	count, err := strconv.Atoi(workers)
	if err != nil {
		return fmt.Errorf("number of workers %q: %w", workers, err)
	}

	minPause, maxPause, err := parseThink(think)
	if err != nil {
		return fmt.Errorf("think time %q: %w", think, err)
	}

	if master != "" {
		err = os.MkdirAll(sharedDir(dir), 0o755)
		if err != nil {
			return err
		}
	}

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)

	stopped := make(chan struct{})

	go func() {
		<-stop
		close(stopped)
	}()

	var (
		group sync.WaitGroup
		ids   counter
	)

	for n := range count {
		group.Go(func() { newWorker(h, dir, base, n, &ids, master).run(stopped, minPause, maxPause) })
	}

	group.Wait()

	return h.send(history.Message{End: "work"})
}

// parseThink parses a think time of the form [MIN:]MAX.
func parseThink(think string) (minPause, maxPause time.Duration, err error) {
	if first, rest, found := strings.Cut(think, ":"); found {
		minPause, err = time.ParseDuration(first)
		if err != nil {
			return 0, 0, err
		}

		think = rest
	}

	maxPause, err = time.ParseDuration(think)

	return minPause, maxPause, err
}

func parseHeads(args []string) (map[string]int, error) {
	heads := map[string]int{}

	for _, arg := range args {
		path, size, _ := strings.Cut(arg, "=")

		n, err := strconv.Atoi(size)
		if err != nil {
			return nil, fmt.Errorf("%q is not PATH=N: %w", arg, err)
		}

		heads[path] = n
	}

	return heads, nil
}

func walk(h *host, dir string, heads map[string]int) error {
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		relative, _ := filepath.Rel(dir, path)
		entry := history.Entry{Path: relative, Dir: d != nil && d.IsDir()}

		if err != nil {
			entry.Err = err.Error()

			return h.send(history.Message{Entry: &entry})
		}

		if !entry.Dir {
			content, readErr := readTail(path, 0)
			entry.Hash, entry.Xattr = history.Hash(content), xattrHash(path)

			if n, asked := heads[relative]; asked {
				entry.Head = history.Hash(content[:min(n, len(content))])
			}

			if readErr != nil {
				entry.Err = readErr.Error()
			}
		}

		return h.send(history.Message{Entry: &entry})
	})
	if err != nil {
		return err
	}

	return h.send(history.Message{End: "walk"})
}

// readTail opens a file with the flags and reads at most its last history.TailSize bytes.
func readTail(path string, flags int) ([]byte, error) {
	file, err := os.OpenFile(path, os.O_RDONLY|flags, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return nil, err
	}

	from := max(0, info.Size()-history.TailSize)
	// One extra byte reveals a file that has grown since the Stat.
	content := make([]byte, info.Size()-from+1)

	n, err := file.ReadAt(content, from)
	if errors.Is(err, io.EOF) {
		err = nil
	}

	return content[:n], err
}

// xattrHash returns the hash of the file's extended attribute, or "" if it has none.
func xattrHash(path string) string {
	value := make([]byte, 256)

	n, err := unix.Getxattr(path, history.XattrName, value)
	if err != nil {
		return ""
	}

	return history.Hash(value[:n])
}
