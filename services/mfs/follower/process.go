package follower

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"antler/services/host/wait"
	"antler/services/mfs/protocol"
)

// StandbyEnv returns the environment variable that makes mfsmaster a standby. dir must be writable by mfsmaster's user,
// and only by processes trusted with the metadata. A byte on standard input starts the standby.
func StandbyEnv(dir string) string { return "ANTLER_STANDBY_DIR=" + dir }

const (
	socketName = "feed"
	greeting   = "follower 1\n"
	// stallTimeout is how long a follower may take to accept input or to reply. One change can take seconds, such as a
	// snapshot of a large tree.
	stallTimeout = 30 * time.Second
	// connectRetry is the interval between attempts to reach a standby that is still initializing.
	connectRetry = 100 * time.Millisecond
)

var (
	// ErrGap means that a change is missing.
	ErrGap = errors.New("changes are missing")
	// ErrRejected means that the follower could not load its image or apply a change.
	ErrRejected = errors.New("the follower gave up")
)

// Progress is a follower's state after everything that it was sent.
type Progress struct {
	// Version is the version of the next change, and ID is the metadata ID.
	Version, ID uint64
	// LoadTime is the time spent on the image and the changes. A cold start would take about as long.
	LoadTime time.Duration
}

// Process is the connection to a standby mfsmaster. The first error is final, and is returned by every later call.
type Process struct {
	dir  string
	conn net.Conn

	mu      sync.Mutex
	replies *bufio.Reader
	err     error
	// next is the version of the next change. last is the changelog line before it, unless that is part of the image.
	next uint64
	last []byte
}

// Connect waits until the standby in dir accepts a feeder.
func Connect(ctx context.Context, dir string) (*Process, error) {
	for {
		conn, err := dial(ctx, dir)
		if err == nil {
			p := &Process{dir: dir, conn: conn, replies: bufio.NewReader(conn)}
			if p.greeted(ctx) {
				return p, nil
			}

			p.Close()
		}

		err = wait.Sleep(ctx, connectRetry)
		if err != nil {
			return nil, err
		}
	}
}

func dial(ctx context.Context, dir string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, socketName))
}

func (p *Process) greeted(ctx context.Context) bool {
	defer context.AfterFunc(ctx, p.Close)()

	line, _ := p.replies.ReadString('\n')

	return line == greeting
}

// Close discards the follower, unless it has been promoted and started. The standby remains.
func (p *Process) Close() { p.conn.Close() }

// Load makes the standby load a metadata image. Canceling ctx meanwhile discards the follower.
func (p *Process) Load(ctx context.Context, image io.Reader) (Progress, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer context.AfterFunc(ctx, p.Close)()

	p.write([]byte("load\n"))

	if p.err == nil {
		p.err = sendImage(ctx, p.dir, image)
	}

	if failed, ok := errors.AsType[*net.OpError](p.err); ok && failed.Net == "unix" {
		p.hungUp(failed)
	}

	// Only ctx limits the wait: after the last byte, mfsmaster still has work that grows with the metadata.
	progress := p.reply(time.Time{})
	p.next = progress.Version

	return progress, p.err
}

func sendImage(ctx context.Context, dir string, image io.Reader) error {
	conn, err := dial(ctx, dir)
	if err != nil {
		return fmt.Errorf("send the image: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()

	_, err = io.CopyBuffer(struct{ io.Writer }{conn}, image, make([]byte, protocol.DownloadBlock))
	if err != nil {
		return fmt.Errorf("send the image: %w", err)
	}

	return nil
}

// Apply sends changelog lines, each with its newline. It skips those that the follower already has, and does not wait
// until the others are applied: see Sync.
func (p *Process) Apply(lines []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	var (
		skip int
		last []byte
	)

	for line := range bytes.Lines(lines) {
		version, ok := versionOf(line)

		switch {
		case p.err != nil:
			return p.err
		case !ok || line[len(line)-1] != '\n':
			p.err = fmt.Errorf("%w: invalid changelog line %.60q", ErrGap, line)
		case version < p.next && last == nil:
			skip += len(line)
		case version != p.next:
			p.err = fmt.Errorf("%w: change %d follows change %d", ErrGap, version, p.next-1)
		default:
			p.next, last = version+1, line
		}
	}

	if last != nil {
		p.last = append(p.last[:0], last...)
		p.write(lines[skip:])
	}

	return p.err
}

// Sync waits until the follower has applied every change.
func (p *Process) Sync() (Progress, error) { return p.request("sync") }

// Promote lets the standby's next start serve from the follower's memory, if that is at the given version. Until the
// start, the connection must stay open and unused.
func (p *Process) Promote(version uint64) error {
	_, err := p.request("promote " + strconv.FormatUint(version, 10))

	return err
}

// position returns the version of the next change, the line before it if there is one, and the final error.
func (p *Process) position() (next uint64, last []byte, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	return p.next, bytes.Clone(p.last), p.err
}

// fail makes err the final error.
func (p *Process) fail(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.err = err

	return err
}

func (p *Process) request(line string) (Progress, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.write([]byte(line + "\n"))

	progress := p.reply(time.Now().Add(stallTimeout))

	return progress, p.err
}

func (p *Process) write(data []byte) {
	if p.err != nil {
		return
	}

	_ = p.conn.SetWriteDeadline(time.Now().Add(stallTimeout))

	_, err := p.conn.Write(data)
	if err != nil {
		p.hungUp(err)
	}
}

// hungUp records a failed write, or the follower's own reason: one that gives up says why before it hangs up.
func (p *Process) hungUp(err error) {
	p.err = nil
	p.reply(time.Now().Add(connectRetry))

	if !errors.Is(p.err, ErrRejected) {
		p.err = fmt.Errorf("write to the follower: %w", err)
	}
}

func (p *Process) reply(deadline time.Time) Progress {
	if p.err != nil {
		return Progress{}
	}

	_ = p.conn.SetReadDeadline(deadline)

	line, err := p.replies.ReadString('\n')
	if reason, found := strings.CutPrefix(line, "error "); found {
		p.err = fmt.Errorf("%w: %s", ErrRejected, strings.TrimSpace(reason))

		return Progress{}
	}

	var (
		progress     Progress
		microseconds int64
	)

	if err == nil {
		_, err = fmt.Sscanf(line, "at %d %d %d\n", &progress.Version, &progress.ID, &microseconds)
	}

	if err != nil {
		p.err = fmt.Errorf("read the follower's reply: %w", err)
	}

	progress.LoadTime = time.Duration(microseconds) * time.Microsecond

	return progress
}
