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
func heartbeatDelay(t *CoalescingTransport, id raft.ServerID) time.Duration {
	begun := time.Now()
	if _, err := t.delay(id, 1); err != nil {
		return -1
	}

	return time.Since(begun)
}

func TestHeartbeatsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 500 * time.Millisecond

		tr := NewCoalescingTransport(nil, interval, nil)
		require.Zero(t, heartbeatDelay(tr, "n2"), "the first heartbeat is not delayed")
		require.Zero(t, heartbeatDelay(tr, "n3"), "each node has its own interval")
		require.Equal(t, interval, heartbeatDelay(tr, "n2"))

		time.Sleep(interval / 2)
		require.Equal(t, interval/2, heartbeatDelay(tr, "n2"), "the interval counts from the previous heartbeat")
	})
}

// A voter's renewals acknowledge the heartbeats to it, so none is sent. Heartbeats resume as soon as the renewals stop
// or are for another term.
func TestAcknowledgedHeartbeatIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval, renewal = 500 * time.Millisecond, 400 * time.Millisecond

		sent := 0
		tr := NewCoalescingTransport(nil, interval, nil)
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
		require.Equal(t, interval, took)
		require.Equal(t, 2, sent, "an acknowledgement for another term or node has no effect")

		tr.AckHeartbeat("n2", 7) // no heartbeat is pending

		_, took = heartbeat(7)
		require.Equal(t, interval, took)
		require.Equal(t, 3, sent)
	})
}

// Raft receives the heartbeats derived from renewal answers until it shuts down.
func TestDeliverPassesHeartbeatToRaft(t *testing.T) {
	tr := NewCoalescingTransport(raft.NewNetworkTransport(&stream{done: make(chan struct{})}, 1, time.Second, io.Discard), time.Hour, nil)
	tr.deliver(&raft.AppendEntriesRequest{Term: 1}) // Raft has not started yet

	var delivered []uint64

	tr.SetHeartbeatHandler(func(r raft.RPC) {
		request, ok := r.Command.(*raft.AppendEntriesRequest)
		require.True(t, ok)
		require.True(t, IsHeartbeat(request))

		delivered = append(delivered, request.Term)
		r.Respond(nil, nil) // must not block, although the response is never read
	})

	tr.deliver(&raft.AppendEntriesRequest{Term: 2})
	tr.stopDelivery()
	tr.deliver(&raft.AppendEntriesRequest{Term: 3})
	require.Equal(t, []uint64{2}, delivered)
}

func TestHeartbeatAfterFailureIsNotDelayed(t *testing.T) {
	tr := NewCoalescingTransport(nil, time.Hour, nil)
	require.GreaterOrEqual(t, heartbeatDelay(tr, "n2"), time.Duration(0))

	tr.resetDelay("n2")
	require.Less(t, heartbeatDelay(tr, "n2"), time.Minute)
}

// A delayed heartbeat that is sent after its term has ended would make its sender the leader again for the voters that
// have lost it.
func TestHeartbeatOfEndedTermIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		tr := NewCoalescingTransport(nil, time.Second, ended)

		var isLeader atomic.Bool

		isLeader.Store(true)

		in := func(term uint64) bool { return isLeader.Load() && term == 1 }
		tr.isLeader.Store(&in)

		ask := func(id raft.ServerID, term uint64) error {
			_, err := tr.delay(id, term)

			return err
		}

		require.NoError(t, ask("n2", 1))
		require.ErrorIs(t, ask("n3", 0), ErrTermEnded, "an earlier term")

		waited := make(chan error, 1)
		go func() { waited <- ask("n2", 1) }()

		isLeader.Store(false)
		require.ErrorIs(t, <-waited, ErrTermEnded)

		isLeader.Store(true)
		time.Sleep(time.Second)
		require.NoError(t, ask("n2", 1))

		close(ended)
		require.ErrorIs(t, ask("n2", 1), ErrTermEnded, "Raft is shutting down")
	})
}

// As a warning, it would look like a failure at every leadership change.
func TestLoggerDemotesErrTermEnded(t *testing.T) {
	core, logs := observer.New(zapcore.DebugLevel)
	logger := NewLogger(zap.New(core))

	logger.Error("failed to heartbeat to", "peer", "n2", "error", ErrTermEnded)
	logger.Error("failed to heartbeat to", "peer", "n2", "error", io.EOF)

	require.Equal(t, zapcore.DebugLevel, logs.All()[0].Level)
	require.Equal(t, zapcore.WarnLevel, logs.All()[1].Level)
}

func TestIsHeartbeat(t *testing.T) {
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

func TestLoggerLimitsRepeatedMessages(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	logger := NewLogger(zap.New(core))

	for range 100 {
		logger.Error("failed to heartbeat to", "peer", "n1")
	}

	logger.Error("failed to take snapshot")
	require.Equal(t, maxRepeats+1, logged.Len())
}
