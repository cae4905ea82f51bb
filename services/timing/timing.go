// Package timing holds the table of all lease, detection and failover timeouts, and the inequalities between them.
package timing

import (
	"fmt"
	"time"

	"antler/api/config"
)

// Timing is the table of all failure detection, lease and failover times. Validate checks the inequalities that make
// them safe and useful. Each node has its own table, whose lease times a profile replaces (profile.go).
//
// The defaults are for small ARM nodes, and also work under emulation on a noisy host. When the active node loses
// power, a client waits for
//
//	GrantWait + commit + promote, mount, start + the client's reconnect
//	3.9 s     + 0.1 s
//
// `make bench-failover` measures each term. GrantWait is the longest that the 8 s failover target allows, given the
// other terms as measured under emulation on a quiet host. With shorter times, a host that emulates three nodes on two
// CPUs lost the lease merely from load.
type Timing struct {
	// RenewInterval is the interval between the holder's lease renewals, which also carry its report. The lease
	// survives one lost renewal; see Validate.
	RenewInterval time.Duration
	// ReportInterval is the interval between the reports of the other nodes, when nothing has changed.
	ReportInterval time.Duration
	// RenewTimeout is the timeout of one renewal. After it, the next renewal can go to another leader.
	RenewTimeout time.Duration
	// AliveWithin is how long a node counts as alive after its last report. Only a live node is granted an epoch.
	AliveWithin time.Duration

	// LeaseTTL is how long the holder may serve, counted from when it sent the last renewal that was answered.
	LeaseTTL time.Duration
	// AddressDeadline is the time in which a node removes the floating address after its lease has expired.
	AddressDeadline time.Duration
	// FenceDeadline is the time in which mfsmaster exits after the pause that follows the lease (MaxPause), or after
	// another node was granted an epoch. If mfsmaster needs longer, the node self-fences (resets).
	FenceDeadline time.Duration
	// ClockMargin allows for clock drift and late timers. A drift of 100 ppm over LeaseTTL is under 0.3 ms, so nearly
	// all of it is for late timers.
	ClockMargin time.Duration
	// GrantWait is how long the leader waits before it grants a new epoch, counted from its last answer to the holder
	// or from its own election, whichever is later.
	GrantWait time.Duration
	// RestartHold is added to GrantWait during a planned restart of antlerd on the holder, so that mfsmaster keeps
	// serving.
	RestartHold time.Duration

	// OutageMin is the time without contact between a node and the leader that counts as an outage, which one lost
	// renewal must not. A node with two outages less than StableAfter apart is unstable, until it has had none for StableAfter.
	OutageMin, StableAfter time.Duration

	// WatchdogTimeout is the time after which the watchdog resets a node whose antlerd has exited or hangs. It is the
	// maximum of a Raspberry Pi's watchdog.
	WatchdogTimeout time.Duration
	// DeadWait is how long a node must be unreachable beyond its guard's TTL before it is declared dead. GuardMin is
	// the shortest guard TTL. See services/authority/fsm/guard.go.
	DeadWait, GuardMin time.Duration

	// RaftHeartbeat and RaftElection are Raft's heartbeat and election timeouts. A follower without contact campaigns
	// after one to three heartbeat timeouts, because contact does not restart its timer of one to two. When the leader
	// fails, the holder must find the next one before its lease expires.
	RaftHeartbeat, RaftElection time.Duration
	// LeaderSilence is how long the holder waits without contact with the leader before it campaigns
	// (services/authority/campaign.go). Raft must not start its own election earlier, because the other voters would
	// not yet vote in it.
	LeaderSilence time.Duration
	// DeposedLeaderBackoff is how long a leader that the holder has deposed is not given the leadership back. After
	// that, it is eligible as soon as it answers the holder.
	DeposedLeaderBackoff time.Duration
	// HeartbeatInterval is the interval between the heartbeats that the leader sends to a voter. Each renewal replaces
	// one heartbeat, so with a value slightly above RenewInterval none is sent while the renewals arrive.
	HeartbeatInterval time.Duration
	// RaftLeaderLease is the time after which a leader without contact with a quorum steps down.
	RaftLeaderLease time.Duration
	// RaftCommit is Raft's commit timeout: the delay with which a follower may learn that the last entry is committed.
	// The leader follows each command with a barrier entry to avoid this delay; see applyRaw in package authority.
	RaftCommit time.Duration
	// RaftTakeover is the time that a new leader needs, after its election, to apply all earlier entries and start
	// answering renewals.
	RaftTakeover time.Duration
	// RaftIO is the timeout of a read or write on a Raft connection.
	RaftIO time.Duration
	// ConnectTimeout is the timeout of a TCP connection attempt. The node may be powered off; once it is back, a new
	// attempt succeeds sooner than TCP's own retransmission backoff.
	ConnectTimeout time.Duration
	// HandshakeTimeout is the timeout of a TLS handshake. One between two small, busy machines takes seconds.
	HandshakeTimeout time.Duration
	// ApplyTimeout is the timeout of a proposed command.
	ApplyTimeout time.Duration

	// TransferDelay is the delay before the leadership is transferred to a better placed node, counted from the
	// election, the start of the epoch or the last attempt. It keeps the transfer from competing with a failover.
	// It doubles with each failed attempt.
	TransferDelay time.Duration
	// SwitchoverDeadline is the time in which the old holder must save its metadata, stop cleanly and release the
	// epoch. After it, the switchover is canceled.
	SwitchoverDeadline time.Duration
	// SettleTime is the pause in a switchover after mfsmaster has saved its metadata. The save blocks clients, and the
	// pause avoids blocking them twice in a row. DrainTime is the time for requests in flight to complete; creating a
	// chunk needs an exchange with two chunkservers.
	SettleTime, DrainTime time.Duration
	// FailureBackoff is how long a node is granted no epoch after it released one because of a failure. It doubles
	// with each consecutive failure, up to FailureBackoffMax.
	FailureBackoff, FailureBackoffMax time.Duration

	// ReplicaPingInterval, ReplicaPingTimeout and ReplicaTimeout are DRBD's ping-int, ping-timeout and timeout, whose
	// units are 1 s, 0.1 s and 0.1 s. DRBD detects the failure of an idle link after the sum of the first two.
	ReplicaPingInterval, ReplicaPingTimeout, ReplicaTimeout time.Duration

	// VerifyDelay is the time from a connection or resync of the replicas until an online verify starts, so that it
	// does not compete with a failover for the disks. VerifyInterval is the time until the next one; the DRBD user's
	// guide recommends a month at most.
	VerifyDelay, VerifyInterval time.Duration

	// ProbeInterval and ProbeTimeout apply to the health probe, which uses mfsmaster's own protocol. After
	// ProbesFailed consecutive failures, mfsmaster counts as not serving.
	ProbeInterval, ProbeTimeout time.Duration
	ProbesFailed                int

	// The deadlines of the takeover steps, in order. A step that misses its deadline fails the takeover with a reason.
	PromoteDeadline, FsckDeadline, MountDeadline, StartDeadline time.Duration
	// ContainerDeadline applies while containerd is still creating mfsmaster's container. Under emulation that took
	// most of a minute on a node that was booting or resyncing. LoadDeadline applies while mfsmaster is continuously
	// busy loading its metadata: 1,000,000 files took 11 to 16 s under emulation (`make bench-failover`). A holder
	// that misses either deadline releases the epoch.
	ContainerDeadline, LoadDeadline time.Duration
	// StopDeadline is the time for a clean stop, after which mfsmaster gets SIGKILL.
	StopDeadline time.Duration

	// ChunkserverWait is the longest time for which a newly started master holds writes, while too few chunkservers
	// are connected for the configured copies.
	ChunkserverWait time.Duration
	// Multiplier is the timeout multiplier that has been applied to the defaults. See Scaled.
	Multiplier int
	// VersionInterval is the interval at which the holder records the metadata version that it serves. Metadata older
	// than the recorded version is never started, so this bounds how stale it can be.
	VersionInterval time.Duration
	// SharedLog is true if the changelog is replicated through the Raft log. See ForSharedLog.
	SharedLog bool
}

// Default returns the production values.
func Default() Timing {
	const ms = time.Millisecond

	return Timing{
		RenewInterval:  450 * ms,
		ReportInterval: 450 * ms,
		RenewTimeout:   1200 * ms,
		AliveWithin:    2000 * ms,

		LeaseTTL:        2800 * ms,
		AddressDeadline: 900 * ms,
		FenceDeadline:   900 * ms,
		ClockMargin:     200 * ms,
		GrantWait:       3900 * ms,
		RestartHold:     15 * time.Second,

		OutageMin:   1900 * ms,
		StableAfter: 30 * time.Second,

		WatchdogTimeout: 15 * time.Second,
		DeadWait:        config.DeadWait,
		GuardMin:        config.MinDeadAfter - config.DeadWait,

		RaftHeartbeat:        1025 * ms,
		RaftElection:         1025 * ms,
		LeaderSilence:        800 * ms,
		DeposedLeaderBackoff: time.Minute,
		HeartbeatInterval:    510 * ms,
		RaftLeaderLease:      1025 * ms,
		RaftCommit:           3 * time.Second,
		RaftTakeover:         300 * ms,
		RaftIO:               2 * time.Second,
		ApplyTimeout:         2 * time.Second,

		ConnectTimeout:   2 * time.Second,
		HandshakeTimeout: 10 * time.Second,

		TransferDelay:      5 * time.Second,
		SwitchoverDeadline: 30 * time.Second,
		SettleTime:         3 * time.Second,
		DrainTime:          200 * ms,
		FailureBackoff:     5 * time.Second,
		FailureBackoffMax:  60 * time.Second,

		ReplicaPingInterval: time.Second,
		ReplicaPingTimeout:  500 * ms,
		ReplicaTimeout:      time.Second,

		VerifyDelay:    30 * time.Second,
		VerifyInterval: 7 * 24 * time.Hour,

		ProbeInterval: 700 * ms,
		ProbeTimeout:  800 * ms,
		ProbesFailed:  2,

		PromoteDeadline: 10 * time.Second,
		FsckDeadline:    60 * time.Second,
		MountDeadline:   10 * time.Second,
		StartDeadline:   30 * time.Second,
		StopDeadline:    10 * time.Second,

		ContainerDeadline: 4 * time.Minute,
		LoadDeadline:      15 * time.Minute,

		ChunkserverWait: 10 * time.Second,
		VersionInterval: 15 * time.Second,
		Multiplier:      1,
	}
}

// MaxMultiplier is the largest timeout multiplier that fits within the shortest guard.
const MaxMultiplier = 4

// Scaled returns the table with all failure detection times, and therefore the failover time, multiplied by n (the
// kernel parameter antler.patience). It is for healthy nodes that stall for longer than a lease, such as three
// emulated nodes on two shared CPUs. Unless a profile is recorded, all nodes must use the same multiplier, because the
// leader computes the lease expiry from its own table.
func (t Timing) Scaled(n int) (Timing, error) {
	if n < 1 || n > MaxMultiplier {
		return t, fmt.Errorf("timeout multiplier %d is out of range: use 1 to %d", n, MaxMultiplier)
	}

	t = t.multiplied(n)

	return t, t.Validate()
}

func (t Timing) multiplied(n int) Timing {
	for _, d := range []*time.Duration{
		&t.AddressDeadline, &t.OutageMin,
		&t.RenewInterval, &t.ReportInterval, &t.RenewTimeout, &t.AliveWithin, &t.LeaseTTL, &t.FenceDeadline, &t.ClockMargin, &t.GrantWait,
		&t.RaftHeartbeat, &t.RaftElection, &t.LeaderSilence, &t.HeartbeatInterval, &t.RaftLeaderLease, &t.RaftTakeover, &t.RaftIO,
		&t.ApplyTimeout, &t.ConnectTimeout, &t.HandshakeTimeout,
		&t.ReplicaPingInterval, &t.ReplicaPingTimeout, &t.ReplicaTimeout, &t.ProbeInterval, &t.ProbeTimeout,
	} {
		*d *= time.Duration(n)
	}

	t.Multiplier = n
	t.RestartHold = min(t.RestartHold, t.GuardMin-t.GrantWait)

	return t
}

// ForSharedLog returns the table of a node whose changelog is replicated through the Raft log.
//
// A switchover waits less, because the next master has the metadata in memory. Self-fencing waits longer: with a short
// lease, a node that was merely slow can find that it has been replaced, and its mfsmaster has paused by itself.
func (t Timing) ForSharedLog() Timing {
	t.SharedLog = true
	t.SettleTime = time.Duration(t.Multiplier) * 200 * time.Millisecond
	t.DrainTime = time.Duration(t.Multiplier) * 20 * time.Millisecond
	t.FenceDeadline = max(t.FenceDeadline, 3*time.Second)

	return t
}

// sharedLogPause is MaxPause with a shared log. It outlasts an election on slow disks.
const sharedLogPause = 10 * time.Second

// MaxPause returns how long after the expiry of its lease the holder keeps mfsmaster paused and stays primary. After
// that, another node may have been granted an epoch, and a connected primary would block its promotion. With a
// shared log a paused master blocks nothing.
func (t Timing) MaxPause() time.Duration {
	if t.SharedLog {
		return sharedLogPause
	}

	return t.GrantWait - t.LeaseTTL
}

// PreVoteDelay returns the time without leader contact after which the holder checks whether it could reach a quorum
// without the leader. It is later than the next heartbeat is due, and early enough for the answers to arrive within
// LeaderSilence.
func (t Timing) PreVoteDelay() time.Duration { return t.LeaderSilence * 3 / 4 }
