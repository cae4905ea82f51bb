package authority

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"antler/services/authority/fsm"
	"antler/services/authority/lease"
	"antler/services/timing"
)

// SetTimingProfile records the timing profile, or removes it if the name is timing.NoProfile. who and why go into the
// audit trail. It fails with fsm.ErrCannotSetProfile unless the profile suits the cluster and every voter supports it.
func (a *Authority) SetTimingProfile(ctx context.Context, name, who, why string) error {
	c := fsm.Command{Kind: fsm.KindSetProfile, Who: who, Why: why, At: a.config.Now().Unix()}

	if name != timing.NoProfile {
		if err := a.config.Timing.CheckProfile(name); err != nil {
			return fsm.Reject(fsm.ErrCannotSetProfile, "set the timing profile %q: %v", name, err)
		}

		c.Profile = name
	}

	// The command names no node, so a leader from before timing profiles rejects it as not the caller's to propose.
	err := a.propose(ctx, c, func(s fsm.State) bool { return s.Profile == c.Profile })
	if errors.Is(err, fsm.ErrNotHolder) {
		return fsm.Reject(fsm.ErrCannotSetProfile, "set the timing profile %q: antlerd on the Raft leader is too old for it: upgrade it first", name)
	}

	return err
}

// admitProfile checks that every voter can apply the profile. A voter that can apply one can also remove it.
func admitProfile(s lease.Input, profile string) error {
	if profile == "" {
		return nil
	}

	if err := s.CheckProfileSupport(profile); err != nil {
		return fsm.Reject(fsm.ErrCannotSetProfile, "set the timing profile %q: %v", profile, err)
	}

	return nil
}

// clearProfile returns the command that removes a profile that the voter does not support.
func clearProfile(self, voter, profile string, now time.Time) fsm.Command {
	return fsm.Command{
		Kind: fsm.KindSetProfile, Change: rand.Text(), At: now.Unix(),
		Who: "antlerd on " + self, Why: fmt.Sprintf("antlerd on %s does not support the timing profile %s", voter, profile),
	}
}

// times returns this node's table with the times of the recorded profile.
func (a *Authority) times() timing.Timing {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.timesLocked()
}

func (a *Authority) timesLocked() timing.Timing { return a.config.Timing.WithProfile(a.state.Profile) }

// quorumUntilLocked returns the time until which this node counts as in contact with the quorum. With a short lease
// that is longer than the lease, so that an election is not reported as a loss of the quorum. The caller holds a.mu.
func (a *Authority) quorumUntilLocked() time.Time {
	return a.lastContact.Add(max(a.config.Timing.LeaseTTL, a.timesLocked().LeaseTTL))
}
