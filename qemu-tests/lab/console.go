package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Console is a machine's console. It keeps all output across power cuts, and runs commands in the root shell.
type Console struct {
	mu      sync.Mutex
	changed chan struct{}
	lines   []ConsoleLine
	partial string
	conn    net.Conn
	// read is closed when conn has been read to its end.
	read   chan struct{}
	serial int
	// terminals receive the output as it arrives.
	terminals map[chan string]bool
	// hostClock is set if the machine reads the host's clock.
	hostClock bool
}

// ConsoleLine is a line of output, with the host's time at which it was complete.
type ConsoleLine struct {
	At   time.Time
	Text string
}

func newConsole() *Console {
	return &Console{changed: make(chan struct{}), terminals: map[chan string]bool{}}
}

func (c *Console) attach(conn net.Conn) {
	read := make(chan struct{})

	c.mu.Lock()
	c.conn, c.read = conn, read
	c.mu.Unlock()

	go func() {
		defer close(read)
		defer conn.Close()

		buffer := make([]byte, 4096)

		for {
			n, err := conn.Read(buffer)
			c.add(string(buffer[:n]))

			if err != nil {
				return
			}
		}
	}()
}

// drain waits until all output of an exited machine has been read, so that none of it is attributed to the next boot.
func (c *Console) drain() {
	c.mu.Lock()
	read := c.read
	c.mu.Unlock()

	if read != nil {
		<-read
	}
}

func (c *Console) add(text string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for terminal := range c.terminals {
		select {
		case terminal <- text:
		default:
		}
	}

	parts := strings.Split(c.partial+strings.ReplaceAll(text, "\r", ""), "\n")
	for _, line := range parts[:len(parts)-1] {
		c.lines = append(c.lines, ConsoleLine{At: time.Now(), Text: line})
	}

	c.partial = parts[len(parts)-1]
	close(c.changed)
	c.changed = make(chan struct{})
}

// kernelFault reports whether the line is the kernel's report of a panic, an oops, a bug or a warning.
func kernelFault(line string) bool {
	return kernelFaults.MatchString(line)
}

// From Linux 7 on, a warning starts with its source file instead of the CPU.
var kernelFaults = regexp.MustCompile(`Internal error: Oops|Kernel panic - |kernel BUG at |WARNING: (CPU:|\S+:\d+ at )|BUG: (KASAN|kernel NULL pointer|unable to handle|scheduling while atomic)`)

// Lines returns everything printed from line number from on.
func (c *Console) Lines(from int) []ConsoleLine {
	c.mu.Lock()
	defer c.mu.Unlock()

	return append([]ConsoleLine(nil), c.lines[min(from, len(c.lines)):]...)
}

// Tail returns the last n lines.
func (c *Console) Tail(n int) []ConsoleLine {
	lines := c.Lines(0)

	return lines[max(0, len(lines)-n):]
}

// Len returns the number of lines so far, which is a position to wait from.
func (c *Console) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()

	return len(c.lines)
}

// Wait returns the first line after line number from for which match is true.
func (c *Console) Wait(ctx context.Context, from int, match func(string) bool) (ConsoleLine, error) {
	for {
		c.mu.Lock()
		changed := c.changed
		lines := c.lines[min(from, len(c.lines)):]
		c.mu.Unlock()

		for _, line := range lines {
			if match(line.Text) {
				return line, nil
			}
		}

		from += len(lines)

		select {
		case <-ctx.Done():
			return ConsoleLine{}, ctx.Err()
		case <-changed:
		}
	}
}

// key types one character without a newline.
func (c *Console) key(key rune) error {
	c.mu.Lock()
	conn := c.conn
	c.mu.Unlock()

	_, err := fmt.Fprint(conn, string(key))

	return err
}

// Interact connects a terminal to the console until the terminal's input ends.
func (c *Console) Interact(terminal io.ReadWriter) error {
	// A terminal that falls this far behind loses output.
	output := make(chan string, 1024)

	c.mu.Lock()
	conn := c.conn
	c.terminals[output] = true
	c.mu.Unlock()

	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()

		delete(c.terminals, output)
		close(output)
	}()

	go func() {
		for text := range output {
			_, _ = io.WriteString(terminal, text)
		}
	}()

	// Run has turned the echo off.
	_, err := io.Copy(conn, io.MultiReader(strings.NewReader("stty echo\n"), terminal))

	return err
}

// CommandBeginMarker is part of the line that Run makes the shell print just before a command.
const CommandBeginMarker = "lab-begin-"

// Run runs a command in the root shell and returns everything that the console printed meanwhile. A nonzero exit
// status is an error.
func (c *Console) Run(ctx context.Context, command string) (string, error) {
	c.mu.Lock()
	c.serial++
	serial, conn, from := c.serial, c.conn, len(c.lines)
	c.mu.Unlock()

	if conn == nil {
		return "", errors.New("the machine has never been powered on")
	}

	markers := newMarkers(serial)

	// The markers are typed in two pieces that the shell joins, so that the terminal's echo does not match them. The
	// second line is typed only after echo is off, because its echo could appear anywhere in the output.
	_, err := fmt.Fprintf(conn, "stty -echo 2>/dev/null; for i in 1 2 3; do echo lab-''begin-%d.; done; %s\n", serial, command)
	if err == nil {
		_, err = c.Wait(ctx, from, markers.begin.MatchString)
	}

	if err == nil {
		_, err = fmt.Fprintf(conn, "status=$?; for i in 1 2 3; do echo lab-''end-%d $status.; done\n", serial)
	}

	if err != nil {
		return "", fmt.Errorf("type %q at the console: %w", command, err)
	}

	last, err := c.Wait(ctx, from, markers.end.MatchString)
	if err != nil {
		return "", fmt.Errorf("console: %q did not finish: %w", command, err)
	}

	output := markers.between(c.Lines(from))

	if status := markers.end.FindStringSubmatch(last.Text)[1]; status != "0" {
		return output, fmt.Errorf("console: %q failed with status %s: %s", command, status, output)
	}

	return output, nil
}

// markers delimit the output of a command. The kernel may print in the middle of a marker: for example, it warns of
// the unclosed watchdog when antlerd is killed. Each marker is therefore printed three times, and one intact copy is
// enough.
type markers struct{ begin, end *regexp.Regexp }

func newMarkers(serial int) markers {
	return markers{
		begin: regexp.MustCompile(fmt.Sprintf(`%s%d\.`, CommandBeginMarker, serial)),
		end:   regexp.MustCompile(fmt.Sprintf(`lab-end-%d (\d+)\.`, serial)),
	}
}

// between returns the output between the markers.
func (m markers) between(lines []ConsoleLine) string {
	var b strings.Builder

	inside := false

	for _, line := range lines {
		switch {
		case m.begin.MatchString(line.Text):
			inside = true
		case m.end.MatchString(line.Text):
			return b.String()
		case inside:
			b.WriteString(line.Text + "\n")
		}
	}

	return b.String()
}

// dialUntil connects to a unix socket that QEMU is about to open.
func dialUntil(path string, deadline time.Time, gone <-chan struct{}) (net.Conn, error) {
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()

	for {
		conn, err := net.Dial("unix", path)
		if err == nil {
			return conn, nil
		}

		if time.Now().After(deadline) {
			return nil, err
		}

		select {
		case <-gone:
			return nil, fmt.Errorf("QEMU exited: %w", os.ErrProcessDone)
		case <-ticker.C:
		}
	}
}
