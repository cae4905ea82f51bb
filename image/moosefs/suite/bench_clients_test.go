//go:build packages

package suite

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// benchClientsVariable makes the test binary run the writer and the reader: "CHUNKS MOUNTPOINT". They have a process of
// their own, because one with files open on a mount cannot start a master: see testcluster.Mount.
const benchClientsVariable = "ANTLER_BENCH_CLIENTS"

const benchPause = 5 * time.Millisecond

func init() {
	count, dir, found := strings.Cut(os.Getenv(benchClientsVariable), " ")
	if !found {
		return
	}
	chunks, _ := strconv.Atoi(count)
	go repeat("reader", func(int) error {
		data, err := os.ReadFile(filepath.Join(dir, benchFile(rand.IntN(chunks))))
		if err == nil && len(data) != benchFileSize {
			err = fmt.Errorf("read %d bytes", len(data))
		}
		return err
	})
	// Three writes to one file, and then one to a new file.
	repeat("writer", func(n int) error {
		file, err := os.OpenFile(filepath.Join(dir, fmt.Sprint("written", n%4/3*n)), os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		_, err = file.Write(make([]byte, benchFileSize))
		return errors.Join(err, file.Sync(), file.Close())
	})
}

// repeat prints a line after each operation: the client, the time, and the error if there is one.
func repeat(client string, operation func(n int) error) {
	for n := 0; ; n++ {
		result := ""
		if err := operation(n); err != nil {
			result = strconv.Quote(err.Error())
		}
		fmt.Println(client, time.Now().UnixNano(), result)
		time.Sleep(benchPause)
	}
}

// benchClients records when the writer and the random reader complete their operations.
type benchClients struct {
	mu        sync.Mutex
	completed map[string][]time.Time
	errors    []string
}

func startBenchClients(tb testing.TB, dir string, chunks int) *benchClients {
	cmd := exec.CommandContext(tb.Context(), "/proc/self/exe")
	cmd.Env = append(os.Environ(), fmt.Sprintf("%s=%d %s", benchClientsVariable, chunks, dir))
	out, err := cmd.StdoutPipe()
	require.NoError(tb, err)
	require.NoError(tb, cmd.Start())

	c := &benchClients{completed: map[string][]time.Time{"reader": nil, "writer": nil}}
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			c.record(strings.SplitN(lines.Text(), " ", 3))
		}
		_ = cmd.Wait() // it is killed
	}()
	return c
}

func (c *benchClients) record(fields []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if fields[2] != "" {
		c.errors = append(c.errors, fields[2])
		return
	}
	at, _ := strconv.ParseInt(fields[1], 10, 64)
	c.completed[fields[0]] = append(c.completed[fields[0]], time.Unix(0, at))
}

// servedSince reports whether both clients have completed an operation after the given time.
func (c *benchClients) servedSince(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, times := range c.completed {
		if len(times) == 0 || times[len(times)-1].Before(since) {
			return false
		}
	}
	return true
}

// longestGap returns the longest time between two successful operations of a client, of which the second came after the
// given time.
func (c *benchClients) longestGap(client string, since time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	var longest time.Duration
	times := c.completed[client]
	for i := len(times) - 1; i > 0 && times[i].After(since); i-- {
		longest = max(longest, times[i].Sub(times[i-1]))
	}
	return longest
}

func (c *benchClients) failures() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.errors
}
