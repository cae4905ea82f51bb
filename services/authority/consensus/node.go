package consensus

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"antler/services/timing"
)

// Peer is a node's name, which is its Raft server ID, and its Raft address as host:port.
type Peer struct{ Name, Address string }

// Node is a running Raft voter.
type Node struct {
	Self      Peer
	Raft      *raft.Raft
	FSM       *StateMachine
	store     Store
	stream    *stream
	Transport *CoalescingTransport
}

// Config configures a Node.
type Config struct {
	Self Peer
	// Members are all nodes of the configuration file, and Voters are those that it lists as voters.
	Members, Voters      []Peer
	Dir                  string
	Timing               timing.Timing
	Listener             net.Listener
	ServerTLS, ClientTLS *tls.Config
	Dial                 DialFunc
	Logger               *zap.Logger
	// OnChange is called after each change of the state.
	OnChange func()
}

// Start starts Raft; from then on this node votes. The caller must have verified that this node has not lost an
// earlier store (bootstrap.go in package authority).
func (c Config) Start(s Store) (n *Node, err error) {
	defer CatchFault(&err, "start Raft from the store in "+c.Dir)()

	stream := newStream(c)
	transport := NewCoalescingTransport(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Logger:                NewLogger(c.Logger),
		Stream:                stream,
		MaxPool:               poolSize,
		Timeout:               c.Timing.RaftIO,
		ServerAddressProvider: c,
	}), c.Timing.HeartbeatInterval, stream.dialing.Done())
	n = &Node{Self: c.Self, FSM: NewStateMachine(c.OnChange).WithChangelog(s.Changelog), store: s, stream: stream, Transport: transport}

	config := c.raftConfig()

	if s.Changelog != nil {
		// There may be thousands of entries per second. A snapshot is cheap to take, but expensive to send.
		config.SnapshotInterval, config.SnapshotThreshold, config.TrailingLogs = 10*time.Second, 4096, 16384
	}

	n.Raft, err = raft.NewRaft(config, n.FSM, c.cachedLog(s), s.Log, s.Snapshots, transport)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start Raft from the store in %s: %w: %s", c.Dir, err, ReplaceAdvice), transport.Close())
	}

	isLeader := n.IsLeaderInTerm
	transport.isLeader.Store(&isLeader)

	return n, nil
}

// Bootstrap writes the initial Raft configuration to an empty store. All voters write the same one.
func (c Config) Bootstrap(s Store) error {
	var configuration raft.Configuration
	for _, m := range c.Voters {
		configuration.Servers = append(configuration.Servers, raft.Server{
			ID:      raft.ServerID(m.Name),
			Address: raft.ServerAddress(m.Address),
		})
	}

	if err := raft.BootstrapCluster(c.raftConfig(), s.Log, s.Log, s.Snapshots, nil, configuration); err != nil {
		return fmt.Errorf("write the initial Raft configuration to %s: %w", c.Dir, err)
	}

	return nil
}

func (c Config) raftConfig() *raft.Config {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(c.Self.Name)
	config.HeartbeatTimeout = c.Timing.RaftHeartbeat
	config.ElectionTimeout = c.Timing.RaftElection
	config.LeaderLeaseTimeout = c.Timing.RaftLeaderLease
	config.CommitTimeout = c.Timing.RaftCommit
	config.Logger = NewLogger(c.Logger)
	config.NoLegacyTelemetry = true
	config.ShutdownOnRemove = false
	// The state is small, and changes about once per VersionInterval.
	config.SnapshotThreshold = 1024
	config.TrailingLogs = 512

	return config
}

// cachedLog keeps the most recent entries in memory, for replication to followers.
func (c Config) cachedLog(s Store) raft.LogStore {
	cache, err := raft.NewLogCache(64, s.Log)
	if err != nil {
		return s.Log // fails only for a capacity below 1
	}

	return cache
}

func (c Config) names() map[raft.ServerAddress]string {
	names := map[raft.ServerAddress]string{}
	for _, m := range c.Members {
		names[raft.ServerAddress(m.Address)] = m.Name
	}

	return names
}

// ServerAddr implements raft.ServerAddressProvider. Addresses come from the configuration file, not from the log.
func (c Config) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	for _, m := range c.Members {
		if m.Name == string(id) {
			return raft.ServerAddress(m.Address), nil
		}
	}

	return "", fmt.Errorf("look up the Raft address of %s: it is not in this node's configuration", id)
}

// Shutdown stops Raft and closes the store. It returns once Raft and its connections have stopped.
func (n *Node) Shutdown() error {
	// Transfer the leadership first, which takes at most an election timeout. Otherwise the other voters would have to
	// detect the loss of the leader and hold an election, and a lease could expire meanwhile.
	if n.Raft.State() == raft.Leader {
		// With a hung disk, Raft would never answer.
		ctx, cancel := context.WithTimeout(context.Background(), 2*n.Raft.ReloadableConfig().ElectionTimeout)
		_ = Await(ctx, n.Raft.LeadershipTransfer())

		cancel()
	}

	stopped := n.Raft.Shutdown()
	n.stream.stopDialing()
	n.Transport.stopDelivery()

	return errors.Join(stopped.Error(), n.stream.Close(), n.store.Close())
}

// StopDialing fails all pending and future connection attempts, and the heartbeats that are being delayed.
func (n *Node) StopDialing() { n.stream.stopDialing() }

// Leader returns the name of the leader that this voter knows, or "".
func (n *Node) Leader() string {
	_, id := n.Raft.LeaderWithID()

	return string(id)
}

// Voters returns the voters in Raft's configuration.
func (n *Node) Voters() []raft.Server {
	var voters []raft.Server

	for _, s := range n.Raft.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters = append(voters, s)
		}
	}

	return voters
}

// IsLeaderInTerm reports whether this node is the leader of the term. It reads the term after the role: terms only
// increase, so a term that is still current was also current at the first read.
func (n *Node) IsLeaderInTerm(term uint64) bool {
	return n.Raft.State() == raft.Leader && n.Raft.CurrentTerm() == term
}

// ObserveLeader passes the leader and term from the answer to a renewal to Raft, as a heartbeat. It does nothing
// unless this node already follows that leader in that term; any change needs a real heartbeat.
func (n *Node) ObserveLeader(leader string, term uint64) {
	address, known := n.Raft.LeaderWithID()
	if string(known) != leader || n.Raft.State() != raft.Follower || n.Raft.CurrentTerm() != term {
		return
	}

	n.Transport.deliver(&raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(leader), Addr: []byte(address)},
		Term:      term, Leader: []byte(address),
	})
}

// PreVote sends a pre-vote request to the voter, and returns nil if the voter answers and is not in a later term, in
// which it may already have voted. Whether the vote is granted is ignored, because a voter refuses while it has
// contact with the leader. So it is unknown whether the voter's log is longer than this node's. If it is, a campaign
// deposes the leader without electing this node.
func (n *Node) PreVote(v raft.Server) error {
	index, term := n.Raft.LastIndex(), n.Raft.CurrentTerm()

	var answer raft.RequestPreVoteResponse

	err := n.Transport.RequestPreVote(v.ID, v.Address,
		&raft.RequestPreVoteRequest{RPCHeader: n.Header(), Term: term, LastLogIndex: index}, &answer)
	if err == nil && answer.Term > term {
		err = fmt.Errorf("%s is in term %d, but this node is in term %d", v.ID, answer.Term, term)
	}

	return err
}

// Header returns the header for an RPC from this node.
func (n *Node) Header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.Self.Name), Addr: []byte(n.Self.Address)}
}

// Await waits for the future until ctx is done. The limit is needed because Raft never completes an entry that it
// passed to the state machine at the moment of its shutdown.
func Await(ctx context.Context, future raft.Future) error {
	result := make(chan error, 1)

	go func() { result <- future.Error() }()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-result:
		return err
	}
}
