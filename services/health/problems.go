package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/constants"
	"antler/api/resources"
)

// certificateSoon is how long before its end a certificate is a problem.
const certificateSoon = 30 * 24 * time.Hour

// problemList collects problems; errors come before warnings in the end.
type problemList []*antlerv1.Problem

func (l *problemList) wrong(node, summary, advice string) *antlerv1.Problem {
	return l.add(&antlerv1.Problem{Severity: antlerv1.Problem_SEVERITY_ERROR, Node: node, Summary: summary, Advice: advice})
}

func (l *problemList) warn(node, summary, advice string) *antlerv1.Problem {
	return l.add(&antlerv1.Problem{Severity: antlerv1.Problem_SEVERITY_WARNING, Node: node, Summary: summary, Advice: advice})
}

// add returns the problem, to be given its reason.
func (l *problemList) add(problem *antlerv1.Problem) *antlerv1.Problem {
	*l = append(*l, problem)

	return problem
}

// sort puts errors before warnings.
func (l problemList) sort() {
	slices.SortStableFunc(l, func(a, b *antlerv1.Problem) int { return int(b.Severity) - int(a.Severity) })
}

// Problems returns the problems that this node knows of, errors first.
func (v View) Problems() []*antlerv1.Problem {
	var list problemList

	v.quorumProblems(&list)
	v.servingProblems(&list)

	for _, member := range v.Cluster.Nodes {
		v.nodeProblems(&list, member)
	}

	v.storageProblems(&list)
	v.ownProblems(&list)
	v.provisionerProblem(&list)
	v.settingProblems(&list)

	list.sort()

	return list
}

func (v View) quorumProblems(list *problemList) {
	if v.Authority.Error != "" {
		list.wrong(v.Self, v.Authority.Error, "").Reason = "AUTHORITY_FAILED"
	}

	if v.Authority.HaveQuorum {
		return
	}

	var voters []string

	for _, voter := range v.Cluster.Voters() {
		if voter.Name != v.Self {
			voters = append(voters, voter.Name)
		}
	}

	list.wrong(v.Self, fmt.Sprintf("%s hears from no leader of the quorum, so what it shows may be old", v.Self),
		fmt.Sprintf("start %s, or repair the network to them (TCP port %d); service goes on by itself when a majority of the voters is there",
			strings.Join(voters, " and "), constants.RaftPort)).Reason = "NO_QUORUM"
}

func (v View) servingProblems(list *problemList) {
	holder := v.Authority.Holder

	if v.ActiveNode() != "" {
		if v.moves() {
			list.warn(holder, fmt.Sprintf("a switchover is under way: the master moves from %s to %s", holder, v.Authority.Target), seeTakeover).Reason = "SWITCHOVER"
		}

		return
	}

	switch {
	case v.movesNow():
		list.wrong("", fmt.Sprintf("nobody serves for a moment: a switchover to %s is under way", v.Authority.Target), seeTakeover).Reason = "SWITCHOVER"

		return
	case holder == "":
		list.wrong("", "nobody serves", v.orWait()).Reason = "NOT_SERVING"

		return
	case !v.Reports[holder].Alive:
		// What it said last of its master says nothing of now.
		list.wrong(holder, fmt.Sprintf("nobody serves: %s holds epoch %d and is not heard of", holder, v.Authority.Epoch), v.orWait()).Reason = "NOT_SERVING"

		return
	}

	master := v.Reports[holder].Report.Master
	if master.Phase == string(resources.MasterPhaseFailed) || master.Error != "" {
		list.wrong(holder, fmt.Sprintf("%s holds epoch %d and cannot serve", holder, v.Authority.Epoch), master.Error).Reason = "NOT_SERVING"

		return
	}

	phase := master.Phase
	if master.Epoch != v.Authority.Epoch || phase == "" {
		phase = "waiting for the replica"
	}

	list.wrong(holder, fmt.Sprintf("nobody serves yet: %s takes over, in epoch %d (%s)", holder, v.Authority.Epoch, phase), v.orWait()).Reason = "NOT_SERVING"
}

// NoMasterProblem explains why there is no active master. It returns nil if there is one.
func (v View) NoMasterProblem() *antlerv1.Problem {
	if v.ActiveNode() != "" {
		return nil
	}

	var list problemList

	v.servingProblems(&list)

	return list[0]
}

// seeTakeover is all that there is to do about one.
const seeTakeover = "wait; `antlerctl events -f` shows the takeover"

// moves reports whether the holder is asked to hand over to another node. The quorum
// takes the wish off its record when the other one is granted its epoch.
func (v View) moves() bool {
	return v.Authority.Target != "" && v.Authority.Target != v.Authority.Holder
}

// movesNow reports whether a switchover is why nobody serves, and goes on by itself. The
// wish for one outlives its target, and who was to hand over: what the quorum waits for
// then, and what a person can do about it, must not hide behind it.
func (v View) movesNow() bool {
	holder := v.Authority.Holder

	return v.moves() && v.Authority.Reason == "" && v.Reports[v.Authority.Target].Alive && (holder == "" || v.Reports[holder].Alive)
}

// returnTime is what chunkservers get to come back after a takeover, and the floating
// address to be announced: twice the 5 s after which a chunkserver tries again
// (MASTER_RECONNECTION_DELAY), and some.
const returnTime = 12 * time.Second

// tookOver is how long this node's master has served, if so short that not all can be
// back yet.
func (v View) tookOver() (time.Duration, bool) {
	ago := v.Now.Sub(v.ActiveSince)

	return ago, v.IsActive(v.Self) && !v.ActiveSince.IsZero() && ago >= 0 && ago < returnTime
}

// orWait is why nobody is granted an epoch, or that somebody is about to be.
func (v View) orWait() string {
	if v.Authority.Reason != "" {
		return v.Authority.Reason
	}

	return seeTakeover
}

func (v View) nodeProblems(list *problemList, member config.Member) {
	report, heard := v.Reports[member.Name]

	// This node knows it of itself, also where its quorum is lost for the same reason.
	if problem := report.Report.StateError; problem != "" && (report.Alive || member.Name == v.Self) {
		list.wrong(member.Name, fmt.Sprintf("the disk with the state of %s (%s): %s", member.Name, constants.StateDir, problem),
			"the node goes on with what it has in memory, and may not come back from a restart: make room, or replace the card (`antlerctl node replace "+member.Name+"` says how)").Reason = "STATE_FAILED"
	}

	if !report.Alive {
		since := "yet"
		if heard && !report.LastSeen.IsZero() {
			since = "since " + report.LastSeen.UTC().Format(time.RFC3339)
		}

		problem := list.wrong(member.Name, fmt.Sprintf("%s was not heard of %s", member.Name, since),
			"look at its power, its console and its network; it comes back by itself")
		problem.Reason = "NODE_DOWN"

		if v.Authority.Guards[member.Name].Dead {
			problem.Reason, problem.Summary = "NODE_RELEASED", problem.Summary+", and surely is without power or was reset: its volumes are free for other nodes"
		}

		// What it last said of itself is no longer true.
		return
	}

	if v.HoldsReplica(member) {
		v.replicaProblems(list, member.Name)
	}

	// Of the one that serves, see storageProblems.
	if problem := report.Report.AddressError; problem != "" && !v.IsActive(member.Name) {
		list.warn(member.Name, fmt.Sprintf("the floating address on %s: %s", member.Name, problem), "").Reason = "ADDRESS_FAILED"
	}

	v.clockProblem(list, member.Name, report.Report.ClockAhead)
	v.metaloggerProblem(list, member)

	if v.Cluster.Kubernetes.DeadNode.Release && member.Has(config.RoleClient) && v.Authority.Guards[member.Name].TTLMS == 0 {
		list.warn(member.Name, fmt.Sprintf("%s has not promised to reset itself: should it die, it keeps its volumes", member.Name),
			"it does so within seconds of antlerd's start; if not, look whether it has a watchdog ("+constants.WatchdogDevice+") that is quick enough, which antlerd's log there says, and whether antlerd is of the same version on all voters").Reason = "NODE_UNGUARDED"
	}

	for _, service := range servicesDown(report.Report) {
		p := list.wrong(member.Name, fmt.Sprintf("%s does not run on %s: %s", service, member.Name, report.Report.Services[service]),
			fmt.Sprintf("it is started again by itself; `antlerctl logs %s -n %s` says why it ended", service, member.Name))
		p.Reason, p.Subject = "SERVICE_DOWN", service
	}
}

func (v View) replicaProblems(list *problemList, node string) {
	replica := v.Reports[node].Report.Replica

	switch {
	case replica.Error != "":
		list.wrong(node, fmt.Sprintf("the replica on %s: %s", node, replica.Error), "").Reason = "REPLICA_FAILED"
	case replica.Phase == string(resources.ReplicaPhaseMissing):
		list.wrong(node, fmt.Sprintf("the replica's device on %s is missing", node), "plug the disk in").Reason = "REPLICA_MISSING"
	case replica.Suspended != "":
		list.wrong(node, fmt.Sprintf("I/O of the replica on %s is frozen (%s)", node, replica.Suspended),
			"it goes on by itself as soon as a majority of the voters is there").Reason = "REPLICA_FROZEN"
	case !v.Authority.Formatted:
	case replica.Phase == string(resources.ReplicaPhaseUp) && replica.SyncPercent < 100 && replica.Disk != resources.DiskUpToDate:
		list.warn(node, fmt.Sprintf("the replica on %s is being made equal, %.0f %% are done", node, replica.SyncPercent),
			"wait: until then only one replica holds everything").Reason = "REPLICA_SYNCING"
	case !slices.Contains(v.Authority.UpToDate, node):
		list.warn(node, fmt.Sprintf("the replica on %s lacks acknowledged writes (disk %s, connection %s)", node, orNone(replica.Disk), orNone(replica.Connection)),
			fmt.Sprintf("it catches up by itself when it reaches its peer (TCP port %d)", constants.ReplicationPort)).Reason = "REPLICA_OUTDATED"
	}
}

// ownProblems are those that only the node itself knows of.
func (v View) ownProblems(list *problemList) {
	for _, id := range slices.Sorted(maps.Keys(v.Stores)) {
		if store := v.Stores[id]; store.Error != "" {
			p := list.wrong(v.Self, fmt.Sprintf("the chunk store %s on %s: %s", store.Configured, v.Self, store.Error), "")
			p.Reason, p.Subject = "CHUNK_STORE_FAILED", store.Configured
		}
	}

	for _, name := range slices.Sorted(maps.Keys(v.Modules)) {
		if module := v.Modules[name]; !module.Loaded {
			p := list.wrong(v.Self, fmt.Sprintf("the kernel module %s is missing on %s: %s", name, v.Self, module.Error), "install the kernel's modules there")
			p.Reason, p.Subject = "MODULE_MISSING", name
		}
	}

	if v.Watchdog.Error != "" {
		list.warn(v.Self, fmt.Sprintf("%s is not sure to be reset in time should it hang: %s", v.Self, v.Watchdog.Error),
			"load a driver for its watchdog, or end what else uses it; it is taken as soon as it can be").Reason = "WATCHDOG_MISSING"
	}

	// It is no failure of the storage.
	if v.K3s != nil && v.K3s.Error != "" {
		list.warn(v.Self, fmt.Sprintf("k3s does not run on %s: %s", v.Self, v.K3s.Error),
			"upgrade the node to an image that was built with k3s, or remove k3s from its configuration").Reason = "K3S_DOWN"
	}

	v.backupProblem(list)
}

// backupProblem is that of the node that makes the backups, if any.
func (v View) backupProblem(list *problemList) {
	if v.Backup.ExportError != "" {
		list.warn(v.Self, fmt.Sprintf("the last backup of the metadata is on %s, and not in its volume: %s", v.Self, v.Backup.ExportError),
			"the volume has to be there (`antlerctl volume create`), with room for one backup more than are kept (`antlerctl volume expand`); "+
				"the next backup is copied again").Reason = "BACKUP_NOT_EXPORTED"
	}

	if v.Backup.Error == "" {
		return
	}

	last := "there is none on this node yet"
	if !v.Backup.Last.IsZero() {
		last = "the last one there is of " + v.Backup.Last.UTC().Format(time.RFC3339)
	}

	list.warn(v.Self, fmt.Sprintf("no backup of the metadata is being made on %s: %s", v.Self, v.Backup.Error),
		last+"; it is tried again by itself within minutes").Reason = "BACKUP_FAILED"
}

// provisionerProblem is no failure of the storage: what is mounted goes on.
func (v View) provisionerProblem(list *problemList) {
	if v.Provisioner == nil {
		return
	}

	advice := "it is tried again by itself; `antlerctl get provisioner -n " + v.Self + "` shows how far it is"

	switch {
	case v.Provisioner.Error != "":
		list.warn(v.Self, "Kubernetes's claims are not provisioned: "+v.Provisioner.Error, advice).Reason = "PROVISIONER_FAILED"
	case v.Provisioner.TaintsError != "":
		list.warn(v.Self, "the taints of dead nodes in Kubernetes are not as they should be: "+v.Provisioner.TaintsError, advice).Reason = "TAINT_FAILED"
	case v.Provisioner.SnapshotsError != "":
		list.warn(v.Self, "Kubernetes's VolumeSnapshots are not taken: "+v.Provisioner.SnapshotsError, advice).Reason = "SNAPSHOTS_FAILED"
	}
}

func (v View) settingProblems(list *problemList) {
	metadataNodes := v.Cluster.WithRole(config.RoleMetadata)
	if len(metadataNodes) == 1 {
		list.warn("", fmt.Sprintf("there is one replica of the metadata only, on %s: its loss is the loss of everything", metadataNodes[0].Name),
			"a running cluster can't get a second one: copy the metadata elsewhere with `antlerctl metadata backup`, and form the cluster anew from that, with two metadata nodes and a witness (docs/recovery.md)").Reason = "ONE_REPLICA"
	}

	if from, to := v.PendingReplicaMove(); len(from)+len(to) > 0 && len(v.Authority.Replicas) > 0 {
		list.warn("", fmt.Sprintf("the replicas are on %s, and configured on %s", strings.Join(v.Authority.Replicas, " and "), strings.Join(v.ConfiguredReplicas(), " and ")),
			"`antlerctl replication move` says how to go on").Reason = "REPLICA_TO_MOVE"
	}

	if v.Cluster.Storage.Copies == 1 {
		list.warn("", "new data is stored once: the loss of a disk is the loss of the data on it", "set storage.copies to 2 in the cluster file").Reason = "ONE_COPY"
	}

	if v.Cluster.Storage.Durability == config.DurabilityLoseSecondsOnPowerCut {
		list.warn("", "a power cut loses seconds of acknowledged operations, as configured", "set storage.durability to safe in the cluster file").Reason = "UNSAFE_DURABILITY"
	}

	if left := v.CertificateExpiry.Sub(v.Now); !v.CertificateExpiry.IsZero() && left < certificateSoon {
		list.warn(v.Self, fmt.Sprintf("the certificate of %s ends on %s", v.Self, v.CertificateExpiry.UTC().Format(time.DateOnly)),
			"run `antlerctl gen config` again and give the nodes their new files").Reason = "CERTIFICATE_ENDS"
	}
}

func orNone(word string) string {
	if word == "" {
		return "none"
	}

	return word
}
