package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/api/resources"
)

// The names of services in a node's report. They are container IDs, which never change.
const (
	masterService      = "mfsmaster"
	chunkserverService = "mfschunkserver"
	metaloggerService  = "mfsmetalogger"
)

// nodeProblems adds the problems that follow from a node's report.
func (v View) nodeProblems(list *problemList, member config.Member) {
	node, report := member.Name, v.Reports[member.Name]

	// A node knows this of itself even if the same failure has cost it the quorum.
	if err := report.Report.StateError; err != "" && (report.Alive || node == v.Self) {
		list.addError(reasons.StateFailed, node, fmt.Sprintf("state disk (%s) on %s: %s", constants.StateDir, node, err),
			fmt.Sprintf("the node keeps running from memory, but may not survive a reboot: free space, or replace the card "+
				"(see `antlerctl node replace %s`)", node))
	}

	if !report.Alive {
		// The rest of its last report is stale.
		v.unreachableProblem(list, node)

		return
	}

	v.voterProblems(list, member)

	if v.HoldsReplica(member) {
		v.replicaProblem(list, node)
	}

	// For the active node, see addressProblem.
	if err := report.Report.AddressError; err != "" && !v.IsActive(node) {
		list.addWarning(reasons.AddressFailed, node, fmt.Sprintf("floating address on %s: %s", node, err), "")
	}

	v.metaloggerProblem(list, member)

	if v.Cluster.Kubernetes.DeadNode.Release && member.Has(config.RoleClient) && v.Authority.Guards[node].TTLMS == 0 {
		list.addWarning(reasons.NodeUnguarded, node, node+" has not guaranteed to self-fence: if it fails, its volumes stay attached",
			"this clears within seconds of antlerd's start; otherwise check in its log that its watchdog ("+constants.WatchdogDevice+
				") is fast enough, and that all voters run the same version")
	}

	v.serviceProblems(list, node)
}

// voterProblems adds the problems of a reachable node that the cluster cannot count on.
func (v View) voterProblems(list *problemList, member config.Member) {
	node := member.Name

	if why := v.notVoting(member); why != "" && !v.Joining(member) {
		list.addWarning(reasons.NotVoting, node, fmt.Sprintf("%s does not vote: %s", node, why),
			fmt.Sprintf("wait if the node has just started; otherwise see `antlerctl status -n %s`", node))
	}

	if v.Reports[node].Report.Unstable && v.HoldsReplica(member) {
		list.addWarning(reasons.NodeUnstable, node, node+" has lost contact repeatedly, so a failover prefers other nodes",
			"check its cable, switch port, power and load; this clears once the node has been stable")
	}
}

func (v View) unreachableProblem(list *problemList, node string) {
	const advice = "check its power, console and network; it rejoins automatically"

	summary := node + " is unreachable (no contact yet)"
	if lastSeen := v.Reports[node].LastSeen; !lastSeen.IsZero() {
		summary = fmt.Sprintf("%s is unreachable (last contact %s)", node, formatTime(lastSeen))
	}

	switch {
	case v.Authority.Guards[node].Dead:
		list.addError(reasons.NodeReleased, node, summary+" and is known to be off or reset: other nodes may use its volumes", advice)
	case v.Authority.HaveQuorum:
		// Only the leader knows which nodes are alive. Without one, every peer looks dead, and NO_QUORUM is the cause.
		list.addError(reasons.NodeDown, node, summary, advice)
	}
}

// serviceProblems adds one problem per failed service, and one for all services that are still starting.
func (v View) serviceProblems(list *problemList, node string) {
	report := v.Reports[node].Report

	var starting []string

	for _, service := range servicesDown(report) {
		switch state := report.Services[service]; {
		case service == masterService && node == v.Authority.Holder && !v.IsActive(node):
		// NoMasterProblem covers it.
		case state == resources.ContainerStarting:
			starting = append(starting, service)
		default:
			list.addError(reasons.ServiceDown, node, fmt.Sprintf("%s is not running on %s: %s", service, node, state),
				fmt.Sprintf("antlerd retries automatically; see `antlerctl logs %s -n %s`", service, node)).Subject = service
		}
	}

	if len(starting) > 0 {
		list.addWarning(reasons.ServicesStarting, node, fmt.Sprintf("%s is starting %s", node, strings.Join(starting, ", ")),
			fmt.Sprintf("wait; `antlerctl services -n %s` shows the progress", node))
	}
}

// maxMetaloggerLag is how long a metalogger may record no change. The master logs a change every 30 s, and a new
// metalogger first downloads all metadata.
const maxMetaloggerLag = 5 * time.Minute

// metaloggerProblem is reported only by the active node, which knows how long it has been active. It skips a metalogger
// that is not running, which is a service problem, and a node of another version, which may not report its progress.
func (v View) metaloggerProblem(list *problemList, member config.Member) {
	node, report := member.Name, v.Reports[member.Name].Report
	lastChange := report.Metalogger.LastChange

	switch {
	case !member.Has(config.RoleMetalogger) || report.Version != v.Reports[v.Self].Report.Version:
		return
	case slices.Contains(servicesDown(report), metaloggerService):
		return
	case !v.IsActive(v.Self) || v.ActiveSince.IsZero() || v.Now.Sub(v.ActiveSince) < maxMetaloggerLag || v.Now.Sub(lastChange) < maxMetaloggerLag:
		return
	}

	summary := fmt.Sprintf("the metalogger on %s has recorded no changes: it cannot be used if all replicas are lost", node)
	if !lastChange.IsZero() {
		summary = fmt.Sprintf("the metalogger on %s has recorded no change since %s: if all replicas are lost, so are later changes",
			node, formatTime(lastChange))
	}

	list.addWarning(reasons.MetaloggerBehind, node, summary,
		fmt.Sprintf("see `antlerctl logs %s -n %s`, and check the free space in %s", metaloggerService, node, constants.StateDir))
}

// The limits for a clock's offset from the active node's. After a failover, a clock that is behind blocks writes, and one
// that is ahead moves the cluster's time forward. Offsets are measured over the network, with an error of up to 1 s.
const (
	maxClockBehind = 2 * time.Second
	maxClockAhead  = 5 * time.Minute
)

// clockProblems reports each clock that is too far from the holder's. If all other clocks are off by the same amount, it
// reports the holder's clock instead.
func (v View) clockProblems(list *problemList) {
	const advice = "synchronize the clocks with NTP: without it a node follows the active node's clock, but never backward; " +
		"after a failover to a node whose clock is behind, recently written files cannot be written for that long"

	holder := v.Authority.Holder
	if holder == "" {
		return
	}

	var (
		skewed  []string
		offsets []time.Duration
	)

	for _, member := range v.Cluster.Nodes {
		report := v.Reports[member.Name]
		if !report.Alive || member.Name == holder {
			continue
		}

		offset := report.Report.ClockAhead
		offsets = append(offsets, offset)

		if offset < -maxClockBehind || offset > maxClockAhead {
			skewed = append(skewed, member.Name)
		}
	}

	if len(skewed) > 1 && len(skewed) == len(offsets) && slices.Max(offsets)-slices.Min(offsets) <= maxClockBehind {
		list.addWarning(reasons.ClocksDiffer, holder,
			fmt.Sprintf("the clock of the active node %s differs from all others by %s", holder, offsets[0].Abs()), advice)

		return
	}

	for _, node := range skewed {
		list.addWarning(reasons.ClocksDiffer, node,
			fmt.Sprintf("the clock of %s differs from that of the active node %s by %s", node, holder, v.Reports[node].Report.ClockAhead.Abs()), advice)
	}
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
