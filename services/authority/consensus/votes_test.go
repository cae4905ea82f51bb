package consensus

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
)

// staleStream returns a number of dead connections before it dials.
type staleStream struct {
	net.Listener

	stale int
}

func (s *staleStream) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if s.stale == 0 {
		return net.DialTimeout("tcp", string(address), timeout)
	}

	s.stale--

	conn, peer := net.Pipe()

	return conn, peer.Close()
}

func TestVotesReachARebootedVoter(t *testing.T) {
	voter, err := raft.NewTCPTransport("127.0.0.1:0", nil, 0, time.Minute, io.Discard)
	require.NoError(t, err)

	defer voter.Close()

	go func() {
		for _, answer := range []any{&raft.RequestPreVoteResponse{Granted: true}, &raft.RequestVoteResponse{Granted: true}} {
			request := <-voter.Consumer()
			request.Respond(answer, nil)
		}
	}()

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)

	stream := &staleStream{Listener: listener}
	candidate := NewCoalescingTransport(raft.NewNetworkTransport(stream, 0, time.Minute, io.Discard), time.Hour, nil)

	defer candidate.Close()

	var (
		preVote raft.RequestPreVoteResponse
		vote    raft.RequestVoteResponse
	)

	stream.stale = poolSize + 1

	require.NoError(t, candidate.RequestPreVote("n2", voter.LocalAddr(), &raft.RequestPreVoteRequest{}, &preVote))
	require.True(t, preVote.Granted)

	stream.stale = poolSize + 1

	require.NoError(t, candidate.RequestVote("n2", voter.LocalAddr(), &raft.RequestVoteRequest{}, &vote))
	require.True(t, vote.Granted)

	stream.stale = poolSize + 2

	require.Error(t, candidate.RequestVote("n2", voter.LocalAddr(), &raft.RequestVoteRequest{}, &vote), "the retries are bounded")
}
