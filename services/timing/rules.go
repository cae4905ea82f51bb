package timing

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"antler/api/constants"
)

// rule is an inequality between the times. violation describes the consequence if it does not hold.
type rule struct {
	holds     bool
	violation string
}

// Validate checks the inequalities between the times of a node's own table, and returns all violations in one error.
func (t Timing) Validate() error {
	return check(slices.Concat(t.leaseRules(), t.safetyRules(), t.livenessRules()))
}

func check(rules []rule) error {
	var errs []error

	for _, r := range rules {
		if !r.holds {
			errs = append(errs, errors.New(r.violation))
		}
	}

	if len(errs) > 0 {
		return fmt.Errorf("validate timings: %w", errors.Join(errs...))
	}

	return nil
}

// leaseRules returns the inequalities that involve the times of a profile, and must hold with every profile.
func (t Timing) leaseRules() []rule {
	return []rule{
		// The holder's lease expires LeaseTTL after it sent a renewal, which is before the leader answered it.
		// mfsmaster pauses then, and the floating address is gone AddressDeadline later. The leader counts from its
		// answer, so only clock drift and late timers remain.
		{
			t.GrantWait >= t.LeaseTTL+t.AddressDeadline+t.ClockMargin,
			"GrantWait < LeaseTTL + AddressDeadline + ClockMargin: the next holder could start while the previous one has the floating address",
		},
		{
			t.RenewTimeout+2*t.RenewInterval <= t.LeaseTTL,
			"RenewTimeout + 2 RenewInterval > LeaseTTL: one lost renewal would stop the master",
		},
		{
			t.AliveWithin >= 3*max(t.RenewInterval, t.ReportInterval) && t.AliveWithin < t.GrantWait,
			"AliveWithin outside 3 RenewInterval, 3 ReportInterval .. GrantWait: dead nodes would be granted epochs, or live ones none",
		},
		{
			t.GuardMin >= t.GrantWait+t.RestartHold,
			"GuardMin < GrantWait + RestartHold: a failover or a restart of antlerd could reset nodes",
		},
		// DRBD refuses to promote a replica while it considers the peer connected and primary.
		{
			t.SharedLog || t.ReplicaPingInterval+t.ReplicaPingTimeout < t.GrantWait,
			"ReplicaPingInterval + ReplicaPingTimeout >= GrantWait: the next holder would be granted before DRBD detects the loss of its peer, and could not promote",
		},
		{
			min(t.RenewInterval, t.HeartbeatInterval) < t.PreVoteDelay() && t.ReportInterval+t.RenewTimeout < t.OutageMin && t.OutageMin < t.StableAfter,
			"3/4 LeaderSilence <= RenewInterval, or OutageMin outside ReportInterval + RenewTimeout .. StableAfter: healthy nodes would count as unreachable",
		},
	}
}

// safetyRules returns the other inequalities that prevent two masters from serving at once.
func (t Timing) safetyRules() []rule {
	return []rule{
		{t.positive(), "every value must be positive"},
		// The hold is part of the replicated state, so it has the same length for every leader.
		{
			t.RestartHold <= constants.MaxHold,
			"RestartHold > MaxHold: the quorum would reject every planned restart",
		},
		// In the worst case antlerd feeds the watchdog, and then hangs just when it should reset the node. The reset
		// is allowed as much time as a master has to exit.
		{
			t.DeadWait >= t.WatchdogTimeout+t.FenceDeadline+t.ClockMargin,
			"DeadWait < WatchdogTimeout + FenceDeadline + ClockMargin: a volume could be attached to another node while pods on the previous node still write",
		},
		{
			t.RaftLeaderLease <= t.RaftHeartbeat,
			"RaftLeaderLease > RaftHeartbeat: two leaders would overlap for longer than necessary",
		},
	}
}

// livenessRules returns the inequalities that keep a healthy holder serving, and let another node take over from a
// failed one.
func (t Timing) livenessRules() []rule {
	probes := time.Duration(t.ProbesFailed) * (t.ProbeInterval + t.ProbeTimeout)

	return []rule{
		// When the leader fails, the last renewal is up to one interval old. The holder campaigns after LeaderSilence,
		// and is ready to lead RaftTakeover later. If its log is shorter than another voter's, or the other voters
		// answer too late, another voter is elected once all have detected the failure. That usually takes two
		// heartbeat timeouts.
		{
			t.LeaseTTL >= 2*t.RaftHeartbeat+t.RaftTakeover+t.RenewInterval,
			"LeaseTTL < 2 RaftHeartbeat + RaftTakeover + RenewInterval: a failure of the Raft leader would stop the master",
		},
		{
			t.HeartbeatInterval < t.PreVoteDelay() && t.LeaderSilence < t.RaftHeartbeat,
			"3/4 LeaderSilence <= HeartbeatInterval, or LeaderSilence >= RaftHeartbeat: the holder would depose healthy leaders, or campaign too late",
		},
		{
			t.HeartbeatInterval > t.RenewInterval && 2*t.HeartbeatInterval < t.RaftLeaderLease,
			"HeartbeatInterval outside RenewInterval .. RaftLeaderLease/2: heartbeats would not be coalesced, or one lost heartbeat would end the leader's term",
		},
		{
			probes <= time.Duration(t.Multiplier)*3*time.Second,
			"ProbesFailed * (ProbeInterval + ProbeTimeout) > 3 s: a master that hangs would be detected too late for the failover target",
		},
		{
			2*t.StopDeadline+t.SettleTime+t.DrainTime < t.SwitchoverDeadline,
			"2 StopDeadline + SettleTime + DrainTime >= SwitchoverDeadline: a switchover would be canceled while the master is still saving or stopping",
		},
		{
			t.StartDeadline < t.ContainerDeadline && t.ContainerDeadline < t.LoadDeadline,
			"not StartDeadline < ContainerDeadline < LoadDeadline: a start that makes progress would be aborted",
		},
		{
			t.ConnectTimeout < t.HandshakeTimeout && t.RenewTimeout < t.HandshakeTimeout,
			"HandshakeTimeout <= ConnectTimeout or RenewTimeout: busy nodes would restart handshakes without ever completing one",
		},
		{
			t.FailureBackoff <= t.FailureBackoffMax,
			"FailureBackoff > FailureBackoffMax",
		},
		{
			t.ApplyTimeout > t.RaftHeartbeat,
			"ApplyTimeout <= RaftHeartbeat: commands would time out in every election",
		},
	}
}

// positive reports whether every value is set.
func (t Timing) positive() bool {
	for _, d := range []time.Duration{
		t.RenewInterval, t.ReportInterval, t.RenewTimeout, t.AliveWithin, t.LeaseTTL, t.AddressDeadline, t.FenceDeadline, t.ClockMargin,
		t.GrantWait, t.RestartHold, t.WatchdogTimeout, t.DeadWait, t.GuardMin, t.RaftHeartbeat, t.RaftElection, t.LeaderSilence, t.DeposedLeaderBackoff, t.HeartbeatInterval, t.RaftLeaderLease,
		t.RaftCommit, t.RaftTakeover, t.RaftIO, t.ConnectTimeout, t.HandshakeTimeout, t.ApplyTimeout, t.TransferDelay, t.SwitchoverDeadline,
		t.FailureBackoff, t.FailureBackoffMax, t.ReplicaPingInterval, t.ReplicaPingTimeout, t.ReplicaTimeout,
		t.VerifyDelay, t.VerifyInterval,
		t.ProbeInterval, t.ProbeTimeout, t.PromoteDeadline, t.FsckDeadline, t.MountDeadline,
		t.StartDeadline, t.ContainerDeadline, t.LoadDeadline, t.StopDeadline, t.SettleTime,
		t.DrainTime, t.OutageMin, t.StableAfter, t.ChunkserverWait, t.VersionInterval,
	} {
		if d <= 0 {
			return false
		}
	}

	return t.ProbesFailed > 0 && t.Multiplier > 0
}
