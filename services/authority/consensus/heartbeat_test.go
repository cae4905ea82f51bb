package consensus

import (
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"
)

// heartbeatDelay returns the time for which a heartbeat of term 1 is delayed.
func paused(t *CoalescingTransport, id raft.ServerID) time.Duration {
	begun := time.Now()
	if _, err := t.pause(id, 1); err != nil {
		return -1
	}

	return time.Since(begun)
}

func TestHeartbeatsThatNobodyWaitsForArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const every = 500 * time.Millisecond

		tr := NewCoalescingTransport(nil, every, nil)
		require.Zero(t, paused(tr, "n2"), "the first heartbeat is not delayed")
		require.Zero(t, paused(tr, "n3"), "each node has its own interval")
		require.Equal(t, every, paused(tr, "n2"))

		time.Sleep(every / 2)
		require.Equal(t, every/2, paused(tr, "n2"), "the interval counts from the previous heartbeat")
	})
}

// A voter's renewals acknowledge the heartbeats to it, so none is sent. Heartbeats resume as soon as the renewals stop
// or are for another term.
func TestHeartbeatThatARenewalAnswersIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const every, renewal = 500 * time.Millisecond, 400 * time.Millisecond

		sent := 0
		tr := NewCoalescingTransport(nil, every, nil)
		tr.SendHeartbeat = func(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
			sent++

			return nil
		}

		heartbeat := func(term uint64) (raft.AppendEntriesResponse, time.Duration) {
			var response raft.AppendEntriesResponse

			begun := time.Now()
			require.NoError(t, tr.AppendEntries("n2", "", &raft.AppendEntriesRequest{Term: term}, &response))

			return response, time.Since(begun)
		}

		_, took := heartbeat(7)
		require.Zero(t, took)
		require.Equal(t, 1, sent, "the first heartbeat is sent")

		for range 3 {
			time.AfterFunc(renewal, func() { tr.AckHeartbeat("n2", 7) })

			response, took := heartbeat(7)
			require.Equal(t, renewal, took)
			require.Equal(t, raft.AppendEntriesResponse{Term: 7, Success: true}, response)
		}

		require.Equal(t, 1, sent)

		time.AfterFunc(renewal, func() {
			tr.AckHeartbeat("n2", 6)
			tr.AckHeartbeat("n3", 7)
		})

		_, took = heartbeat(7)
		require.Equal(t, every, took)
		require.Equal(t, 2, sent, "an acknowledgement for another term or node has no effect")

		tr.AckHeartbeat("n2", 7) // no heartbeat is pending

		_, took = heartbeat(7)
		require.Equal(t, every, took)
		require.Equal(t, 3, sent)
	})
}

// Raft receives the heartbeats derived from renewal answers until it shuts down.
func TestWhatComesWithAnAnswerIsHeard(t *testing.T) {
	tr := NewCoalescingTransport(raft.NewNetworkTransport(&stream{done: make(chan struct{})}, 1, time.Second, io.Discard), time.Hour, nil)
	tr.heard(&raft.AppendEntriesRequest{Term: 1}) // Raft has not started yet

	var heard []uint64

	tr.SetHeartbeatHandler(func(r raft.RPC) {
		request, ok := r.Command.(*raft.AppendEntriesRequest)
		require.True(t, ok)
		require.True(t, IsHeartbeat(request))

		heard = append(heard, request.Term)
		r.Respond(nil, nil) // must not block, although the response is never read
	})

	tr.heard(&raft.AppendEntriesRequest{Term: 2})
	tr.deaf()
	tr.heard(&raft.AppendEntriesRequest{Term: 3})
	require.Equal(t, []uint64{2}, heard)
}

func TestHeartbeatAfterOneThatFailedLeavesAtOnce(t *testing.T) {
	tr := NewCoalescingTransport(nil, time.Hour, nil)
	require.GreaterOrEqual(t, paused(tr, "n2"), time.Duration(0))

	tr.forget("n2")
	require.Less(t, paused(tr, "n2"), time.Minute)
}

// A delayed heartbeat that is sent after its term has ended would make its sender the leader again for the voters that
// have lost it.
func TestHeartbeatOfATermThatIsOverIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		tr := NewCoalescingTransport(nil, time.Second, ended)

		var leads atomic.Bool

		leads.Store(true)

		in := func(term uint64) bool { return leads.Load() && term == 1 }
		tr.leads.Store(&in)

		ask := func(id raft.ServerID, term uint64) error {
			_, err := tr.pause(id, term)

			return err
		}

		require.NoError(t, ask("n2", 1))
		require.ErrorIs(t, ask("n3", 0), ErrTermEnded, "an earlier term")

		waited := make(chan error, 1)
		go func() { waited <- ask("n2", 1) }()

		leads.Store(false)
		require.ErrorIs(t, <-waited, ErrTermEnded)

		leads.Store(true)
		time.Sleep(time.Second)
		require.NoError(t, ask("n2", 1))

		close(ended)
		require.ErrorIs(t, ask("n2", 1), ErrTermEnded, "Raft is shutting down")
	})
}

// As a warning, it would look like a failure at every leadership change.
func TestHeartbeatThatIsNotSentIsNoNews(t *testing.T) {
	core, logs := observer.New(zapcore.DebugLevel)
	logger := NewLogger(zap.New(core))

	logger.Error("failed to heartbeat to", "peer", "n2", "error", ErrTermEnded)
	logger.Error("failed to heartbeat to", "peer", "n2", "error", io.EOF)

	require.Equal(t, zapcore.DebugLevel, logs.All()[0].Level)
	require.Equal(t, zapcore.WarnLevel, logs.All()[1].Level)
}

func TestOnlyHeartbeatsAreHeldBack(t *testing.T) {
	require.True(t, IsHeartbeat(&raft.AppendEntriesRequest{Term: 1}))

	for name, request := range map[string]raft.AppendEntriesRequest{
		"entries":  {Entries: []*raft.Log{{}}},
		"previous": {PrevLogEntry: 1},
		"term":     {PrevLogTerm: 1},
		"commit":   {LeaderCommitIndex: 1},
	} {
		require.False(t, IsHeartbeat(&request), name)
	}
}

func TestANodeThatIsAwayDoesNotFillTheLog(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	logger := NewLogger(zap.New(core))

	for range 100 {
		logger.Error("failed to heartbeat to", "peer", "n1")
	}

	logger.Error("failed to take snapshot")
	require.Equal(t, raftRepeats+1, logged.Len())
}
