package containers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"go.uber.org/zap"

	"antler/api/resources"
)

// MaxLogSize limits the size of NAME.log and of NAME.log.1, because /run is backed by memory.
const MaxLogSize = 1 << 20

// logInterval is how often the sizes are checked. A log can exceed the limit by what is written in one interval.
const logInterval = 5 * time.Second

// LogController rotates the containers' log files. The shim keeps a log open for the life of the process, so it cannot
// be renamed. Instead its content is copied to NAME.log.1 and the file is truncated. Lines written between those two
// steps are lost.
type LogController struct {
	Dir string
}

// Name implements controller.Controller.
func (*LogController) Name() string { return "containers.LogController" }

// Inputs implements controller.Controller.
func (*LogController) Inputs() []controller.Input {
	return []controller.Input{{
		Namespace: resources.Namespace,
		Type:      resources.ContainerStatusType,
		Kind:      controller.InputWeak,
	}}
}

// Outputs implements controller.Controller.
func (*LogController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *LogController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	ticker := time.NewTicker(logInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-ticker.C:
		}

		err := rotateLogs(c.Dir, MaxLogSize)
		if err != nil {
			logger.Warn("failed to rotate container logs", zap.Error(err))
		}
	}
}

func rotateLogs(dir string, limit int64) error {
	paths, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		return fmt.Errorf("list logs in %s: %w", dir, err)
	}

	var all error

	for _, path := range paths {
		all = errors.Join(all, rotateLog(path, limit))
	}

	return all
}

func rotateLog(path string, limit int64) error {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= limit {
		return err
	}

	from, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer from.Close()

	// Keep the most recent output.
	_, err = from.Seek(info.Size()-limit, io.SeekStart)
	if err != nil {
		return err
	}

	to, err := os.OpenFile(path+".1", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}

	_, err = io.Copy(to, from)

	return errors.Join(err, to.Close(), from.Truncate(0))
}

// followInterval is how often a followed log is polled.
const followInterval = 250 * time.Millisecond

// TailLog calls each for the last lines of a container's log. With follow, it continues with appended lines until ctx
// is done. It stops at the first error from each and returns it. A missing log counts as empty.
func TailLog(ctx context.Context, dir, name string, lines int, follow bool, each func(line string) error) error {
	tail, last, err := newTailer(dir, name, each)
	if err != nil {
		return err
	}

	if lines > 0 && len(last) > lines {
		last = last[len(last)-lines:]
	}

	for _, line := range last {
		err = each(line)
		if err != nil {
			return err
		}
	}

	if !follow {
		return nil
	}

	return tail.follow(ctx)
}

// FollowLog returns a function that calls each for every line appended to a container's log after FollowLog was
// called, until its context is done.
func FollowLog(dir, name string, each func(line string) error) (func(ctx context.Context) error, error) {
	tail, _, err := newTailer(dir, name, each)
	if err != nil {
		return nil, err
	}

	return tail.follow, nil
}

// tailer reads a log incrementally.
type tailer struct {
	path   string
	each   func(string) error
	offset int64
	// partial is the last line, if it has no newline yet.
	partial string
}

// newTailer returns a tailer positioned at the end of the log, and the existing lines.
func newTailer(dir, name string, each func(string) error) (*tailer, []string, error) {
	if name != filepath.Base(name) {
		return nil, nil, fmt.Errorf("read the log of %q: no such container", name)
	}

	t := &tailer{path: filepath.Join(dir, name+".log"), each: each}

	var all []string

	for _, path := range []string{t.path + ".1", t.path} {
		text, err := os.ReadFile(path)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, nil, fmt.Errorf("read %s: %w", t.path, err)
		}

		for line := range strings.Lines(string(text)) {
			all = append(all, strings.TrimSuffix(line, "\n"))
		}

		t.offset = int64(len(text))
	}

	return t, all, nil
}

// follow polls the log until ctx is done.
func (t *tailer) follow(ctx context.Context) error {
	ticker := time.NewTicker(followInterval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			// Deliver the final lines. Ignore errors, because the reader may be gone.
			_ = t.readNew()

			return nil
		case <-ticker.C:
		}

		err := t.readNew()
		if err != nil {
			return err
		}
	}
}

func (t *tailer) readNew() error {
	file, err := os.Open(t.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	if err != nil {
		return fmt.Errorf("follow %s: %w", t.path, err)
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return fmt.Errorf("follow %s: %w", t.path, err)
	}

	if info.Size() < t.offset {
		// The log was truncated: restart from the beginning.
		t.offset, t.partial = 0, ""
	}

	_, err = file.Seek(t.offset, io.SeekStart)
	if err != nil {
		return fmt.Errorf("follow %s: %w", t.path, err)
	}

	for reader := bufio.NewReader(file); ; {
		line, err := reader.ReadString('\n')
		t.offset += int64(len(line))
		t.partial += line

		if err != nil {
			return nil
		}

		line, t.partial = strings.TrimSuffix(t.partial, "\n"), ""

		err = t.each(line)
		if err != nil {
			return err
		}
	}
}
