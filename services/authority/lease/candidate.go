package lease

import (
	"maps"
	"slices"
	"time"

	"antler/services/timing"
)

// Standby is a voter's position when the leader is silent. See election.go in package authority.
type Standby struct {
	Term, LastIndex uint64
	// Follower is false while the voter is a candidate or the leader.
	Follower bool
	// Silence is the time since the voter's last contact with a leader.
	Silence  time.Duration
	Unstable bool
}

// Candidate returns the voter that campaigns: of those that have lost the leader, a stable one with the longest log. It
// returns "" if they are no majority, or if an election has already begun.
func Candidate(t timing.Timing, voters int, standbys map[string]Standby) string {
	var (
		silent  []string
		longest uint64
	)

	names := slices.Sorted(maps.Keys(standbys))

	for _, n := range names {
		s := standbys[n]
		if !s.Follower || s.Term != standbys[names[0]].Term {
			return ""
		}

		if s.Silence >= t.PreVoteDelay() {
			silent, longest = append(silent, n), max(longest, s.LastIndex)
		}
	}

	if len(silent) <= voters/2 {
		return ""
	}

	return SortByPreference(silent,
		func(n string) bool { return standbys[n].LastIndex == longest },
		func(n string) bool { return !standbys[n].Unstable },
	)[0]
}
