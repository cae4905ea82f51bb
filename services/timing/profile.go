package timing

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// The timing profiles. A profile's name is recorded in the replicated state, and all releases must agree on its times:
// different times need a new name.
const (
	// ProfileFast is for real hardware with a shared log.
	ProfileFast = "fast"
	// ProfileStandard has the times of Default.
	ProfileStandard = "standard"
	// ProfileSlow has three times those, for emulated machines.
	ProfileSlow = "slow"
)

// NoProfile is the operator's name for the absence of a profile. The replicated state has "" instead.
const NoProfile = "none"

// ProfileNames returns the profiles that this release supports, from the shortest lease to the longest.
func ProfileNames() []string { return []string{ProfileFast, ProfileStandard, ProfileSlow} }

// profiles has a table for each profile. WithProfile shows which of the times count.
var profiles = map[string]Timing{
	// When the active node, which is also the leader, loses power, a client waits for
	//
	//	LeaderSilence + election + GrantWait + takeover
	//	0.3 s         + 0.03 s   + 0.75 s    + 0.25 s
	//
	// A stall of less than the first three terms causes no failover.
	ProfileFast: {
		RenewInterval:   100 * time.Millisecond,
		ReportInterval:  200 * time.Millisecond,
		RenewTimeout:    400 * time.Millisecond,
		AliveWithin:     700 * time.Millisecond,
		LeaseTTL:        600 * time.Millisecond,
		AddressDeadline: 100 * time.Millisecond,
		ClockMargin:     50 * time.Millisecond,
		GrantWait:       750 * time.Millisecond,
		LeaderSilence:   300 * time.Millisecond,
		OutageMin:       1500 * time.Millisecond,
	},
	ProfileStandard: Default(),
	ProfileSlow:     Default().multiplied(3),
}

// WithProfile returns the table with the lease times of the profile. It returns the table unchanged if the name is
// empty or unknown.
//
// Raft's timeouts do not follow the profile, because hashicorp/raft cannot shorten them while it runs. A short lease
// relies on the campaigns of package authority instead, which start after LeaderSilence.
func (t Timing) WithProfile(name string) Timing {
	p, known := profiles[name]
	if !known {
		return t
	}

	t.RenewInterval, t.ReportInterval, t.RenewTimeout, t.AliveWithin = p.RenewInterval, p.ReportInterval, p.RenewTimeout, p.AliveWithin
	t.LeaseTTL, t.AddressDeadline, t.ClockMargin, t.GrantWait = p.LeaseTTL, p.AddressDeadline, p.ClockMargin, p.GrantWait
	t.OutageMin, t.LeaderSilence = p.OutageMin, min(t.LeaderSilence, p.LeaderSilence)
	t.RestartHold = min(t.RestartHold, t.GuardMin-t.GrantWait)

	return t
}

// CheckProfile returns an error if a node with this table cannot use the profile.
func (t Timing) CheckProfile(name string) error {
	if !slices.Contains(ProfileNames(), name) {
		return fmt.Errorf("there is no such profile: use %s or %s", strings.Join(ProfileNames(), ", "), NoProfile)
	}

	with := t.WithProfile(name)

	if detection := t.ReplicaPingInterval + t.ReplicaPingTimeout; !t.SharedLog && detection >= with.GrantWait {
		return fmt.Errorf("it fails over after %s, but DRBD needs %s to detect the loss of its peer: use a slower profile", with.GrantWait, detection)
	}

	return nil
}

// InitialProfile returns the profile that a new cluster starts with, or "" for none.
func (t Timing) InitialProfile() string {
	switch {
	case !t.SharedLog:
		return ""
	case t.Multiplier > 1:
		return ProfileSlow
	default:
		return ProfileFast
	}
}

// LongestGrantWait returns the time that outlasts a lease under any profile, or under none.
func (t Timing) LongestGrantWait() time.Duration {
	return max(t.GrantWait, profiles[ProfileSlow].GrantWait)
}
