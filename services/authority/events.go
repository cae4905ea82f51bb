package authority

import (
	"cmp"
	"fmt"
	"slices"

	"antler/api/events"
	"antler/api/resources"
	"antler/services/timing"
)

// event is an entry for the event log.
type event struct {
	kind    events.Kind
	message string
}

// eventsBetween returns the events between two consecutive statuses of a node. A cluster-wide change is emitted by
// only one node: the holder if it concerns the holder, otherwise the leader.
func eventsBetween(prev, cur resources.AuthorityStatusSpec) []event {
	var out []event

	add := func(happened bool, kind events.Kind, format string, args ...any) {
		if happened {
			out = append(out, event{kind, fmt.Sprintf(format, args...)})
		}
	}

	leads := cur.HaveQuorum && cur.Leader == cur.Self
	holds := cur.IsHolder && cur.HaveQuorum
	// A node that has just started also learns of old changes, which are not events.
	knew := prev.ConsentID != ""

	add(cur.Leader != prev.Leader && cur.Leader != "", events.AuthorityLeader, "%s is the Raft leader", cur.Leader)
	add(prev.HaveQuorum && !cur.HaveQuorum, events.AuthorityQuorumLost, "%s cannot reach a Raft leader", cur.Self)
	add(leads && prev.ConsentID == "" && cur.ConsentID != "", events.AuthorityConsent, "consent %s: replicas on %q", cur.ConsentID, cur.Replicas)
	add(knew && holds && cur.Formatted && !prev.Formatted, events.AuthorityFormed, "created the file system and the metadata")
	add(knew && cur.IsHolder && cur.Epoch > prev.Epoch, events.AuthorityGranted, "granted epoch %d to %s; the previous holder was %q", cur.Epoch, cur.Self, prev.LastHolder)
	add(!prev.Paused && cur.Paused, events.AuthorityPaused, "the lease of %s on epoch %d has expired: mfsmaster is paused until it is renewed", cur.Self, cur.Epoch)
	add(prev.Paused && cur.LeaseValid && cur.Epoch == prev.Epoch, events.AuthorityResumed, "%s renewed its lease on epoch %d and serves again", cur.Self, cur.Epoch)
	add(prev.Entitled() && !cur.Entitled() && cur.IsHolder, events.AuthorityLeaseLost, "%s lost its lease on epoch %d and stops serving", cur.Self, cur.Epoch)

	release, released := cur.GiveUps[cur.Self]
	add(released && prev.Epoch > 0 && release != prev.GiveUps[cur.Self] && release.Epoch >= prev.Epoch, events.AuthorityReleased, "%s released epoch %d: %s", cur.Self, release.Epoch, release.Reason)

	for _, n := range cur.Replicas {
		before, after := slices.Contains(prev.UpToDate, n), slices.Contains(cur.UpToDate, n)
		add(holds && before && !after, events.AuthorityOutdated, "the replica on %s is outdated: writes continue without it", n)
		add(holds && !before && after && prev.Epoch == cur.Epoch, events.AuthorityUpToDate, "the replica on %s is up to date again", n)
	}

	add(knew && leads && cur.TimingProfile != prev.TimingProfile, events.AuthorityTiming, "the timing profile is now %s", cmp.Or(cur.TimingProfile, timing.NoProfile))

	for _, m := range cur.Members {
		add(knew && leads && m.Unstable && !slices.ContainsFunc(prev.Members, func(p resources.MemberStatus) bool { return p.Name == m.Name && p.Unstable }),
			events.AuthorityUnstable, "%s has repeatedly lost contact with the leader, and is passed over until it has been stable", m.Name)

		before, after := prev.Guards[m.Name], cur.Guards[m.Name]
		add(knew && leads && after.Dead && !before.Dead, events.AuthorityDead, "%s is declared dead: it was unreachable for so long that it has lost power or self-fenced", m.Name)
		add(knew && leads && before.Dead && !after.Dead, events.AuthorityBack, "%s is reachable again after a reset", m.Name)
	}

	add(leads && cur.Target != "" && cur.Target != prev.Target, events.AuthoritySwitchover, "switchover from %s to %s requested", cur.Holder, cur.Target)
	add(leads && cur.Discard != "" && cur.Discard != prev.Discard, events.AuthorityDiscard, "discarding the changes on %s in favor of the data on %s", cur.Discard, cur.Holder)
	add(leads && knew && !slices.Equal(cur.Replicas, prev.Replicas), events.AuthorityReplicaMoved, "moved a replica: the replicas are now on %q, previously on %q", cur.Replicas, prev.Replicas)
	add(leads && cur.LastForced().Epoch > prev.LastForced().Epoch, events.AuthorityFailover, "epoch %d was force-granted to %s", cur.Epoch, cur.Holder)

	return out
}
