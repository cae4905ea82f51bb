package lab

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"antler/qemu-tests/lab/history"
)

// recordPort is the virtio-serial port or the pipe over which a guest's agent reports its operations and their results. It keeps
// all messages in memory and in a file.
type recordPort struct {
	file *os.File
	// hostClock is set if the machine reads the host's clock, so that the agent's own times are exact.
	hostClock bool

	mu       sync.Mutex
	changed  chan struct{}
	messages []history.Message
	// begun is when the host received the start of each operation, by ID.
	begun map[int]int64
}

func newRecordPort(path string) (*recordPort, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create the record file: %w", err)
	}

	return &recordPort{file: file, changed: make(chan struct{}), begun: map[int]int64{}}, nil
}

func (p *recordPort) attach(conn io.ReadCloser) {
	go func() {
		defer conn.Close()

		lines := bufio.NewScanner(conn)
		lines.Buffer(nil, 1<<20)

		for lines.Scan() {
			var message history.Message

			// A power cut of the guest can leave a partial line.
			if json.Unmarshal(lines.Bytes(), &message) == nil {
				p.add(message)
			}

			fmt.Fprintf(p.file, "%s %s\n", time.Now().Format(time.RFC3339Nano), lines.Bytes())
		}
	}()
}

func (p *recordPort) add(message history.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if message.Op != nil && !p.hostClock {
		p.stamp(message.Op, time.Now())
	}

	p.messages = append(p.messages, message)
	close(p.changed)
	p.changed = make(chan struct{})
}

// stamp sets the operation's times from the host's clock, because a guest's clock stops while its machine is paused,
// and some faults step it. The caller holds the lock.
func (p *recordPort) stamp(op *history.Op, now time.Time) {
	if !op.Done {
		p.begun[op.ID] = now.UnixNano()
	} else {
		op.End = now.UnixNano()
	}

	op.Start = p.begun[op.ID]
}

// from returns the messages after the first n, and a channel that is closed when another one arrives.
func (p *recordPort) from(n int) ([]history.Message, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()

	return slices.Clip(p.messages[min(n, len(p.messages)):]), p.changed
}

func (p *recordPort) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()

	return len(p.messages)
}

// wait returns the messages from n on, up to the first for which done is true.
func (p *recordPort) wait(ctx context.Context, n int, done func(history.Message) bool) ([]history.Message, error) {
	for seen := 0; ; {
		messages, changed := p.from(n)

		for ; seen < len(messages); seen++ {
			if done(messages[seen]) {
				return messages[:seen+1], nil
			}
		}

		select {
		case <-ctx.Done():
			return messages, ctx.Err()
		case <-changed:
		}
	}
}
