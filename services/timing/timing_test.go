package timing_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/constants"
	"antler/services/timing"
)

func TestDefaultTimingIsValid(t *testing.T) {
	require.NoError(t, timing.Default().Validate())
}

func TestScaledTimingIsValid(t *testing.T) {
	for n := 1; n <= timing.MaxMultiplier; n++ {
		scaled, err := timing.Default().Scaled(n)
		require.NoError(t, err, n)
		require.Equal(t, time.Duration(n)*timing.Default().LeaseTTL, scaled.LeaseTTL)
	}

	for _, n := range []int{0, timing.MaxMultiplier + 1} {
		_, err := timing.Default().Scaled(n)
		require.Error(t, err, n)
	}
}

// A power cut must delay a client by at most 8 s, assuming that the takeover needs up to 2.5 s and the client's retry
// up to 1.2 s. A stock client retransmits an unanswered SYN after 1 s (traffic.ClientGate).
func TestDefaultTimingMeetsFailoverTarget(t *testing.T) {
	const takeOver, retry, commit = 2500 * time.Millisecond, 1200 * time.Millisecond, 100 * time.Millisecond

	require.LessOrEqual(t, timing.Default().GrantWait+commit+takeOver+retry, 8*time.Second)
}

func TestValidateReportsViolation(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*timing.Timing)
		want   string
	}{
		"grant too early": {
			func(tm *timing.Timing) { tm.GrantWait -= time.Millisecond },
			"GrantWait < LeaseTTL + AddressDeadline + ClockMargin",
		},
		"lease longer than the wait": {
			func(tm *timing.Timing) { tm.LeaseTTL += time.Millisecond },
			"the next holder could start",
		},
		"address removal slower than the wait": {
			func(tm *timing.Timing) { tm.AddressDeadline *= 2 },
			"the next holder could start",
		},
		"election outlives the lease": {
			func(tm *timing.Timing) { tm.RaftHeartbeat *= 2 },
			"a failure of the Raft leader would stop the master",
		},
		"campaign too late": {
			func(tm *timing.Timing) { tm.LeaderSilence = tm.RaftHeartbeat },
			"the holder would depose healthy leaders, or campaign too late",
		},
		"campaign too early": {
			func(tm *timing.Timing) { tm.LeaderSilence = tm.HeartbeatInterval * 4 / 3 },
			"the holder would depose healthy leaders, or campaign too late",
		},
		"one lost heartbeat": {
			func(tm *timing.Timing) { tm.HeartbeatInterval = tm.RaftLeaderLease },
			"one lost heartbeat would end the leader's term",
		},
		"heartbeats between renewals": {
			func(tm *timing.Timing) { tm.HeartbeatInterval = tm.RenewInterval },
			"heartbeats would not be coalesced",
		},
		"reports too rare": {
			func(tm *timing.Timing) { tm.ReportInterval = time.Second },
			"AliveWithin outside",
		},
		"one lost renewal": {
			func(tm *timing.Timing) { tm.RenewTimeout = tm.LeaseTTL },
			"one lost renewal would stop the master",
		},
		"handshake timeout too short": {
			func(tm *timing.Timing) { tm.HandshakeTimeout = tm.ConnectTimeout },
			"HandshakeTimeout <= ConnectTimeout",
		},
		"missing value": {
			func(tm *timing.Timing) { tm.VersionInterval = 0 },
			"every value must be positive",
		},
		"hold longer than accepted": {
			func(tm *timing.Timing) { tm.RestartHold = constants.MaxHold + 1 },
			"RestartHold > MaxHold",
		},
		"link failure detected after the grant": {
			func(tm *timing.Timing) { tm.ReplicaPingInterval = 10 * time.Second },
			"could not promote",
		},
		"declared dead before the watchdog fires": {
			func(tm *timing.Timing) { tm.DeadWait = tm.WatchdogTimeout },
			"while pods on the previous node still write",
		},
		"reset by a restart of antlerd": {
			func(tm *timing.Timing) { tm.GuardMin = tm.RestartHold },
			"could reset nodes",
		},
		"container deadline too short": {
			func(tm *timing.Timing) { tm.ContainerDeadline = tm.StartDeadline },
			"a start that makes progress would be aborted",
		},
		"load deadline too short": {
			func(tm *timing.Timing) { tm.LoadDeadline = tm.ContainerDeadline },
			"a start that makes progress would be aborted",
		},
		"slow probes": {
			func(tm *timing.Timing) { tm.ProbesFailed = 3 },
			"a master that hangs",
		},
	} {
		t.Run(name, func(t *testing.T) {
			timing := timing.Default()
			tc.change(&timing)
			require.ErrorContains(t, timing.Validate(), tc.want)
		})
	}
}
