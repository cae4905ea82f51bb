package authority

import (
	"slices"

	"antler/api/resources"
	"antler/services/authority/lease"
)

// OtherReplica returns DRBD's peer: the first other node that holds a replica according to the known state, or "".
func (a *Authority) OtherReplica() string {
	return resources.OtherThan(a.config.Self, a.knownState().Replicas)
}

// Successor returns the other up-to-date replica that is best placed to take over, or "" if there is none. The target
// of a pending switchover comes first. The node may be unreachable, if all candidates are.
func (a *Authority) Successor() string {
	state, reports := a.knownState(), a.Reports()

	others := slices.DeleteFunc(slices.Clone(state.UpToDate), func(n string) bool { return n == a.config.Self })
	if len(others) == 0 {
		return ""
	}

	return lease.SortByPreference(others,
		func(n string) bool { return n == state.Target },
		func(n string) bool { return reports[n].Alive && !reports[n].Report.Leaving },
		func(n string) bool { return reports[n].Report.Replica.Disk == "UpToDate" },
		func(n string) bool { return !reports[n].Report.Unstable },
		func(n string) bool { return reports[n].Report.Follower.Phase == resources.FollowerPhaseReady },
	)[0]
}

// PeerCanTakeOver reports whether another replica is up to date according to the known state.
func (a *Authority) PeerCanTakeOver() bool {
	return resources.OtherThan(a.config.Self, a.knownState().UpToDate) != ""
}

// PeerReport returns the last report of the Successor, and whether there is one.
func (a *Authority) PeerReport() (resources.NodeReportSpec, bool) {
	successor := a.Successor()

	return a.Reports()[successor], successor != ""
}
