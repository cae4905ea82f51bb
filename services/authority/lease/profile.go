package lease

import (
	"fmt"
	"slices"
)

// decideProfile returns the next step for the timing profile, or false if there is none.
//
// A voter that was rolled back to a release without the recorded profile would, as the leader, wait by its own table.
// So the profile is removed as soon as such a voter reports. It rejects both commands, and ends up in the same state.
func (s Input) decideProfile() (Action, bool) {
	for _, m := range s.Members {
		if m.Voter && s.State.Profile != "" && s.alive(m.Name) && !s.supports(m.Name, s.State.Profile) {
			return Action{Kind: ActClearProfile, Node: m.Name}, true
		}
	}

	return Action{Kind: ActSettleProfile, Change: s.State.ProfileChange}, s.MaySettle
}

// CheckProfileSupport returns an error unless every voter is known to support the timing profile.
func (s Input) CheckProfileSupport(profile string) error {
	for _, m := range s.Members {
		switch {
		case !m.Voter:
		case !s.alive(m.Name):
			return fmt.Errorf("%s is unreachable, and every voter must support the profile: bring it back first", m.Name)
		case !s.supports(m.Name, profile):
			return fmt.Errorf("antlerd on %s is too old for it: upgrade it first", m.Name)
		}
	}

	return nil
}

func (s Input) supports(node, profile string) bool {
	return slices.Contains(s.Nodes[node].Report.Profiles, profile)
}
