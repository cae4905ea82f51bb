package raftengine

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"

	"go.uber.org/zap"

	"antler/services/authority/fsm"
)

// CommitEnv returns the environment variable that makes mfsmaster commit on the socket. The protocol is that of
// image/moosefs/src/master/antler_raft.c.
func CommitEnv(socket string) string { return "ANTLER_COMMIT_SOCKET=" + socket }

const (
	commitProtocol = 1
	// maxRequestSize is half of the largest entry that the log accepts.
	maxRequestSize = 32 << 20
)

// request is followed by the locks, the commands and the lines.
type request struct {
	Protocol, Op                       uint16
	LocksSize, CommandsSize, LinesSize uint32
	Epoch, Run, Seq, Version           uint64
}

func (e *Engine) listen(ctx context.Context) (net.Listener, error) {
	_ = os.Remove(e.Socket)

	listener, err := new(net.ListenConfig).Listen(ctx, "unix", e.Socket)
	if err != nil {
		return nil, fmt.Errorf("listen for mfsmaster's commits: %w", err)
	}

	if err := errors.Join(os.Chmod(e.Socket, 0o600), os.Chown(e.Socket, e.Owner, e.Owner)); err != nil {
		return nil, errors.Join(fmt.Errorf("give mfsmaster access to the commit socket: %w", err), listener.Close())
	}

	return listener, nil
}

// serveCommits serves one connection at a time. A new one is from the next mfsmaster, and ends the previous one.
func (e *Engine) serveCommits(ctx context.Context, listener net.Listener) error {
	defer context.AfterFunc(ctx, func() { listener.Close() })()

	var serving sync.WaitGroup

	defer serving.Wait()

	for endPrevious := func() {}; ; {
		conn, err := listener.Accept()

		endPrevious()

		if err != nil {
			return errors.Join(ctx.Err(), fmt.Errorf("accept mfsmaster's commits: %w", err))
		}

		session, cancel := context.WithCancel(ctx)
		endPrevious = cancel

		context.AfterFunc(session, func() { conn.Close() })

		serving.Go(func() {
			defer cancel()

			e.serveMaster(session, conn)
		})
	}
}

// serveMaster answers requests until one fails. Unless it was rejected, mfsmaster repeats it on a new connection.
func (e *Engine) serveMaster(ctx context.Context, conn net.Conn) {
	for from := bufio.NewReader(conn); ; {
		var reply []byte

		change, err := readRequest(from)
		if err == nil {
			reply, err = e.answer(ctx, change)
		}

		if _, rejected := errors.AsType[*fsm.Rejection](err); rejected {
			e.Logger.Warn("rejected a commit; mfsmaster exits", zap.Error(err))

			_, _ = conn.Write(encodeReply(0, fsm.Notes{}))
		}

		if err == nil {
			_, err = conn.Write(reply)
		}

		if err != nil {
			return
		}
	}
}

func readRequest(from io.Reader) (fsm.Change, error) {
	var head request

	if err := binary.Read(from, binary.LittleEndian, &head); err != nil {
		return fsm.Change{}, err
	}

	op, notesSize := fsm.Op(head.Op), int64(head.LocksSize)+int64(head.CommandsSize)
	size := notesSize + int64(head.LinesSize)

	if head.Protocol != commitProtocol || size > maxRequestSize || op != fsm.OpOpen && op != fsm.OpAppend && op != fsm.OpRotate {
		return fsm.Change{}, fsm.Reject(fsm.ErrMalformed, "invalid request: protocol %d, operation %d, %d bytes", head.Protocol, head.Op, size)
	}

	body := make([]byte, size)
	if _, err := io.ReadFull(from, body); err != nil {
		return fsm.Change{}, err
	}

	return fsm.Change{
		Op: op, Epoch: head.Epoch, Run: head.Run, Seq: head.Seq, Version: head.Version,
		Notes: fsm.Notes{Locks: body[:head.LocksSize], Commands: body[head.LocksSize:notesSize]}, Data: body[notesSize:],
	}, nil
}

func encodeReply(epoch uint64, notes fsm.Notes) []byte {
	reply := binary.LittleEndian.AppendUint64(nil, epoch)
	reply = binary.LittleEndian.AppendUint32(reply, uint32(len(notes.Locks)))
	reply = binary.LittleEndian.AppendUint32(reply, uint32(len(notes.Commands)))

	return append(append(reply, notes.Locks...), notes.Commands...)
}

// answer commits a change. A new run learns its epoch and inherits the notes.
func (e *Engine) answer(ctx context.Context, c fsm.Change) ([]byte, error) {
	e.committing.Add(1)

	defer e.committing.Add(-1)
	defer e.committed.Add(1)

	if c.Op != fsm.OpOpen {
		_, err := e.Quorum.Commit(ctx, c)

		return encodeReply(c.Epoch, fsm.Notes{}), err
	}

	r, state, err := e.held()
	if err != nil {
		return nil, err
	}

	c.Epoch = state.Epoch

	if state, err = e.commitAndApply(ctx, r, c); err == nil && state.Log.Run != c.Run {
		err = fsm.Reject(fsm.ErrStaleRun, "start run %x: the log has moved on", c.Run)
	}

	return encodeReply(c.Epoch, state.Log.Notes), err
}

// Committing reports whether mfsmaster has waited for the quorum since the previous call. It cannot answer a probe
// meanwhile, and killing it would not help.
func (e *Engine) Committing() bool {
	committed := e.committed.Load()

	return e.seenCommitted.Swap(committed) != committed || e.committing.Load() > 0
}
