package consensus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"antler/services/timing"
)

// Peer is a node's name, which is its Raft server ID, and its Raft address as host:port.
type Peer struct{ Name, Address string }

// Node is this voter's part in Raft.
type Node struct {
	Self      Peer
	Raft      *raft.Raft
	FSM       *StateMachine
	store     Store
	stream    *stream
	Transport *CoalescingTransport
}

// Config are what a quorum is made of.
type Config struct {
	Self Peer
	// Members are all nodes, voters those of them that the configuration has vote.
	Members, Voters      []Peer
	Dir                  string
	Timing               timing.Timing
	Listener             net.Listener
	ServerTLS, ClientTLS *tls.Config
	Dial                 DialFunc
	Logger               *zap.Logger
	// OnChange is called after each change of the record.
	OnChange func()
}

// Start takes part in Raft: from here on this node votes. The caller has made
// sure that this node has not lost an earlier store (bootstrap.go).
func (p Config) Start(s Store) (q *Node, err error) {
	defer catchFault(&err, "start Raft from the store in "+p.Dir)()

	stream := newStream(p)
	transport := NewCoalescingTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:                NewLogger(p.Logger),
		Stream:                stream,
		MaxPool:               3,
		Timeout:               p.Timing.RaftIO,
		ServerAddressProvider: p,
	}), p.Timing.HeartbeatInterval, stream.dialing.Done())
	q = &Node{Self: p.Self, FSM: NewStateMachine(p.OnChange), store: s, stream: stream, Transport: transport}

	q.Raft, err = raft.NewRaft(p.config(), q.FSM, p.cached(s), s.log, s.snapshots, transport)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start Raft from the store in %s: %w: %s", p.Dir, err, ReplaceAdvice), transport.Close())
	}

	leads := q.IsLeaderInTerm
	transport.leads.Store(&leads)

	return q, nil
}

// Bootstrap writes the first configuration to an empty store: the same one on
// all voters.
func (p Config) Bootstrap(s Store) error {
	var configuration raft.Configuration
	for _, m := range p.Voters {
		configuration.Servers = append(configuration.Servers, raft.Server{
			ID:      raft.ServerID(m.Name),
			Address: raft.ServerAddress(m.Address),
		})
	}

	if err := raft.BootstrapCluster(p.config(), s.log, s.log, s.snapshots, nil, configuration); err != nil {
		return fmt.Errorf("write the first Raft configuration to %s: %w", p.Dir, err)
	}

	return nil
}

func (p Config) config() *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(p.Self.Name)
	config.HeartbeatTimeout = p.Timing.RaftHeartbeat
	config.ElectionTimeout = p.Timing.RaftElection
	config.LeaderLeaseTimeout = p.Timing.RaftLeaderLease
	config.CommitTimeout = p.Timing.RaftCommit
	config.Logger = NewLogger(p.Logger)
	config.NoLegacyTelemetry = true
	config.ShutdownOnRemove = false
	// The record is small and changes about once per VersionInterval.
	config.SnapshotThreshold = 1024
	config.TrailingLogs = 512

	return config
}

// cached keeps the last entries in memory, where followers need them.
func (p Config) cached(s Store) raft.LogStore {
	cache, err := raft.NewLogCache(64, s.log)
	if err != nil {
		return s.log // only for a size below 1
	}

	return cache
}

func (p Config) names() map[raft.ServerAddress]string {
	names := map[raft.ServerAddress]string{}
	for _, m := range p.Members {
		names[raft.ServerAddress(m.Address)] = m.Name
	}

	return names
}

// ServerAddr implements raft.ServerAddressProvider: the configuration file says
// where a node is, not the log.
func (p Config) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	for _, m := range p.Members {
		if m.Name == string(id) {
			return raft.ServerAddress(m.Address), nil
		}
	}

	return "", fmt.Errorf("find the address of %s: it isn't in this node's configuration", id)
}

// Shutdown stops taking part. It returns when Raft and its connections have ended.
func (q *Node) Shutdown() error {
	// The others would miss this leader first, and then hold an election: meanwhile a lease
	// may end. The next one is told to stand now. It takes an election timeout at most.
	if q.Raft.State() == raft.Leader {
		_ = q.Raft.LeadershipTransfer().Error()
	}

	ended := q.Raft.Shutdown()
	q.stream.dialNoMore()
	q.Transport.deaf()

	return errors.Join(ended.Error(), q.stream.Close(), q.store.Close())
}

// StopDialing fails all pending and future connection attempts, and the heartbeats that are being delayed.
func (q *Node) StopDialing() { q.stream.dialNoMore() }

// Leader is the name of the leader that this voter knows, or "".
func (q *Node) Leader() string {
	_, id := q.Raft.LeaderWithID()

	return string(id)
}

// Voters of Raft's configuration.
func (q *Node) Voters() []raft.Server {
	var voters []raft.Server

	for _, s := range q.Raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}

	return voters
}

// IsLeaderInTerm reports whether this node is the leader of the term. Terms only grow: one that is
// the current one now was so before.
func (q *Node) IsLeaderInTerm(term uint64) bool {
	return q.Raft.State() == raft.Leader && q.Raft.CurrentTerm() == term
}

// ObserveLeader has this node's Raft hear what an answer says of the leader and its term. In
// another term, or where it doesn't follow, it needs a heartbeat of Raft's own.
func (q *Node) ObserveLeader(leader string, term uint64) {
	address, known := q.Raft.LeaderWithID()
	if string(known) != leader || q.Raft.State() != raft.Follower || q.Raft.CurrentTerm() != term {
		return
	}

	q.Transport.heard(&raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(address)},
		Term:      term, Leader: []byte(address),
	})
}

// PreVote asks whether the voter would vote for this node. It says no as long as it
// hears the leader: what counts is that it answers, and is in no later term, in which it
// may have voted. That its log isn't longer than this node's isn't known: if it is, the
// leader is deposed, and this node not elected.
func (q *Node) PreVote(v raft.Server) error {
	index, term := q.Raft.LastIndex(), q.Raft.CurrentTerm()

	var answer raft.RequestPreVoteResponse

	err := q.Transport.RequestPreVote(v.ID, v.Address,
		&raft.RequestPreVoteRequest{RPCHeader: q.Header(), Term: term, LastLogIndex: index}, &answer)
	if err == nil && answer.Term > term {
		err = fmt.Errorf("%s is in term %d, this node in %d", v.ID, answer.Term, term)
	}

	return err
}

func (q *Node) Header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(q.Self.Name), Addr: []byte(q.Self.Address)}
}

// Await waits for what Raft says, and no longer than ctx lasts: what was handed
// to its state machine in the moment in which Raft is shut down is never answered.
func Await(ctx context.Context, future raft.Future) error {
	answered := make(chan error, 1)

	go func() { answered <- future.Error() }()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-answered:
		return err
	}
}
