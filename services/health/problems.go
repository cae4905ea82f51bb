package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/api/reasons"
	"antler/api/resources"
)

// problemList collects problems. A problem's node is "" if it concerns the whole cluster.
type problemList []*antlerv1.Problem

func newError(reason reasons.Reason, node, summary, advice string) *antlerv1.Problem {
	return &antlerv1.Problem{Severity: antlerv1.Problem_SEVERITY_ERROR, Reason: string(reason), Node: node, Summary: summary, Advice: advice}
}

func (l *problemList) addError(reason reasons.Reason, node, summary, advice string) *antlerv1.Problem {
	problem := newError(reason, node, summary, advice)
	*l = append(*l, problem)

	return problem
}

func (l *problemList) addWarning(reason reasons.Reason, node, summary, advice string) {
	l.addError(reason, node, summary, advice).Severity = antlerv1.Problem_SEVERITY_WARNING
}

// sort puts errors before warnings.
func (l problemList) sort() {
	slices.SortStableFunc(l, func(a, b *antlerv1.Problem) int { return cmp.Compare(b.Severity, a.Severity) })
}

// hasReason reports whether the problem has one of the reasons.
func hasReason(problem *antlerv1.Problem, oneOf ...reasons.Reason) bool {
	return slices.Contains(oneOf, reasons.Reason(problem.Reason))
}

// Problems returns the problems that this node knows of, errors first.
func (v View) Problems() []*antlerv1.Problem {
	var list problemList

	v.quorumProblems(&list)
	v.masterProblems(&list)

	for _, member := range v.Cluster.Nodes {
		v.nodeProblems(&list, member)
	}

	v.clockProblems(&list)
	v.storageProblems(&list)
	v.localProblems(&list)
	v.k3sProblems(&list)
	v.mountProblems(&list)
	v.configProblems(&list)
	v.clusterSectionProblem(&list)

	list = withoutConsequences(list, v.nodeStatuses())
	list.sort()

	return list
}

func (v View) quorumProblems(list *problemList) {
	if v.Authority.Error != "" {
		list.addError(reasons.AuthorityFailed, v.Self, v.Authority.Error, "")
	}

	if v.Authority.HaveQuorum {
		return
	}

	var voters []string
	for _, voter := range v.Cluster.Voters() {
		voters = append(voters, voter.Name)
	}

	// Without a leader this node cannot tell which voters are down.
	list.addError(reasons.NoQuorum, v.Self, v.Self+" cannot reach a Raft leader; this status may be stale",
		fmt.Sprintf("check that a majority of the voters (%s) is running and reachable on TCP port %d; service then resumes automatically",
			strings.Join(voters, ", "), constants.RaftPort))
}

// waitForTakeover is the advice while a failover or switchover makes progress.
const waitForTakeover = "wait; `antlerctl events -f` shows the progress"

func (v View) masterProblems(list *problemList) {
	holder := v.Authority.Holder

	switch problem := v.NoMasterProblem(); {
	case problem == nil && v.switchoverRequested():
		list.addWarning(reasons.Switchover, holder,
			fmt.Sprintf("a switchover from %s to %s is in progress", holder, v.Authority.Target), waitForTakeover)
	case problem == nil:
	case !v.Authority.HaveQuorum && !v.masterFailed():
		// NO_QUORUM is the cause. A master may even be active in the other partition.
	default:
		*list = append(*list, problem)
	}
}

// NoMasterProblem explains why there is no active master. It returns nil if there is one.
func (v View) NoMasterProblem() *antlerv1.Problem {
	holder, epoch := v.Authority.Holder, v.Authority.Epoch
	master := v.Reports[holder].Report.Master
	// The leader's reason states why it grants no epoch. Without one, a grant is imminent or has been made.
	advice := cmp.Or(v.Authority.Reason, waitForTakeover)

	switch {
	case v.IsActive(holder):
		return nil
	case v.switchoverProgressing():
		return newError(reasons.Switchover, "", fmt.Sprintf("no active master: a switchover to %s is in progress", v.Authority.Target), waitForTakeover)
	case holder == "":
		return newError(reasons.NotServing, "", "no active master", advice)
	case !v.Reports[holder].Alive:
		// The holder's last report is stale. That it is unreachable is reported as a problem of its own.
		return newError(reasons.NotServing, holder, fmt.Sprintf("no active master (epoch %d was granted to %s)", epoch, holder), advice)
	case v.masterFailed():
		return newError(reasons.NotServing, holder, fmt.Sprintf("no active master: %s holds epoch %d but cannot run mfsmaster", holder, epoch), master.Error)
	}

	phase := master.Phase
	if master.Epoch != epoch || phase == "" {
		phase = "waiting for the replica"
	}

	if phase == string(resources.MasterPhaseStopping) || phase == string(resources.MasterPhaseUnmounting) {
		return newError(reasons.NotServing, holder, fmt.Sprintf("no active master: %s is stepping down in epoch %d", holder, epoch), advice)
	}

	return newError(reasons.NotServing, holder, fmt.Sprintf("no active master yet: %s is taking over in epoch %d (%s)", holder, epoch, phase), advice)
}

// masterFailed reports whether the holder is reachable and reports a failure of its master.
func (v View) masterFailed() bool {
	report := v.Reports[v.Authority.Holder]

	return report.Alive && (report.Report.Master.Phase == string(resources.MasterPhaseFailed) || report.Report.Master.Error != "")
}

// switchoverRequested reports whether the holder has been asked to hand over. The request is cleared when the target is
// granted its epoch.
func (v View) switchoverRequested() bool {
	return v.Authority.Target != "" && v.Authority.Target != v.Authority.Holder
}

// switchoverProgressing reports whether a requested switchover can complete unaided. The request remains when the target
// or the holder fails, and must not hide what the leader is then waiting for, or what the operator can do about it.
func (v View) switchoverProgressing() bool {
	holder := v.Authority.Holder

	return v.switchoverRequested() && v.Authority.Reason == "" && v.Reports[v.Authority.Target].Alive && (holder == "" || v.Reports[holder].Alive)
}
