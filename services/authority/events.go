package authority

import (
	"fmt"
	"slices"

	"antler/api/events"
	"antler/api/resources"
)

// event is an entry for the event log.
type event struct {
	kind    events.Kind
	message string
}

// eventsBetween returns the events between two consecutive statuses of a node. A cluster-wide change is emitted by
// only one node: the holder if it concerns the holder, otherwise the leader.
func eventsBetween(was, is resources.AuthorityStatusSpec) []event {
	var out []event

	add := func(happened bool, kind events.Kind, format string, args ...any) {
		if happened {
			out = append(out, event{kind, fmt.Sprintf(format, args...)})
		}
	}

	leads := is.HaveQuorum && is.Leader == is.Self
	holds := is.IsHolder && is.HaveQuorum
	// A node that has just started also learns of old changes, which are not events.
	knew := was.ConsentID != ""

	add(is.Leader != was.Leader && is.Leader != "", events.AuthorityLeader, "%s is the Raft leader", is.Leader)
	add(was.HaveQuorum && !is.HaveQuorum, events.AuthorityQuorumLost, "%s cannot reach a Raft leader", is.Self)
	add(leads && was.ConsentID == "" && is.ConsentID != "", events.AuthorityConsent, "consent %s: replicas on %q", is.ConsentID, is.Replicas)
	add(knew && holds && is.Formatted && !was.Formatted, events.AuthorityFormed, "created the file system and the metadata")
	add(knew && is.IsHolder && is.Epoch > was.Epoch, events.AuthorityGranted, "granted epoch %d to %s; the previous holder was %q", is.Epoch, is.Self, was.LastHolder)
	add(was.LeaseValid && !is.LeaseValid && is.IsHolder, events.AuthorityLeaseLost, "%s lost its lease on epoch %d and stops serving", is.Self, is.Epoch)

	release, released := is.GiveUps[is.Self]
	add(released && was.Epoch > 0 && release != was.GiveUps[is.Self] && release.Epoch >= was.Epoch, events.AuthorityReleased, "%s released epoch %d: %s", is.Self, release.Epoch, release.Reason)

	for _, n := range is.Replicas {
		before, after := slices.Contains(was.UpToDate, n), slices.Contains(is.UpToDate, n)
		add(holds && before && !after, events.AuthorityOutdated, "the replica on %s is outdated: writes continue without it", n)
		add(holds && !before && after && was.Epoch == is.Epoch, events.AuthorityUpToDate, "the replica on %s is up to date again", n)
	}

	for _, m := range is.Members {
		before, after := was.Guards[m.Name], is.Guards[m.Name]
		add(knew && leads && after.Dead && !before.Dead, events.AuthorityDead, "%s is declared dead: it was unreachable for so long that it has lost power or self-fenced", m.Name)
		add(knew && leads && before.Dead && !after.Dead, events.AuthorityBack, "%s is reachable again after a reset", m.Name)
	}

	add(leads && is.Target != "" && is.Target != was.Target, events.AuthoritySwitchover, "switchover from %s to %s requested", is.Holder, is.Target)
	add(leads && is.Discard != "" && is.Discard != was.Discard, events.AuthorityDiscard, "discarding the changes on %s in favor of the data on %s", is.Discard, is.Holder)
	add(leads && knew && !slices.Equal(is.Replicas, was.Replicas), events.AuthorityReplicaMoved, "moved a replica: the replicas are now on %q, previously on %q", is.Replicas, was.Replicas)
	add(leads && is.Forced().Epoch > was.Forced().Epoch, events.AuthorityFailover, "epoch %d was force-granted to %s", is.Epoch, is.Holder)

	return out
}
