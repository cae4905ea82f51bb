package fsm

// A timing profile changes in two steps, because a lease from before the change may be longer than the new profile's
// grant wait. SetProfile applies to new leases at once. SettleProfile records that the earlier leases have expired;
// until then every leader waits as long as any profile requires. The safety argument is in lease.go of package lease.

// setProfile records a timing profile, or removes it if the name is empty. The leader has checked that every voter
// supports it.
func (s *State) setProfile(c Command) error {
	if c.Change == "" {
		return Reject(ErrMalformed, "set the timing profile %q: the ID of the change is required", c.Profile)
	}

	if c.Profile == s.Profile {
		return nil
	}

	if err := s.audit(c); err != nil {
		return err
	}

	s.Profile, s.ProfileChange = c.Profile, c.Change

	return nil
}

// settleProfile completes a change of the timing profile.
func (s *State) settleProfile(c Command) error {
	if c.Change != s.ProfileChange {
		return Reject(ErrStaleObservation, "complete change %q of the timing profile: the pending change is %q", c.Change, s.ProfileChange)
	}

	s.ProfileChange = ""

	return nil
}
