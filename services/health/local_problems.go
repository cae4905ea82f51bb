package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"antler/api/config"
	"antler/api/reasons"
)

// certificateWarningPeriod is how long before its expiry a certificate is reported.
const certificateWarningPeriod = 30 * 24 * time.Hour

// localProblems adds the problems that only this node knows of.
func (v View) localProblems(list *problemList) {
	for _, id := range slices.Sorted(maps.Keys(v.Stores)) {
		if store := v.Stores[id]; store.Error != "" {
			list.addError(reasons.ChunkStoreFailed, v.Self,
				fmt.Sprintf("chunk store %s on %s: %s", store.Configured, v.Self, store.Error), "").Subject = store.Configured
		}
	}

	for _, name := range slices.Sorted(maps.Keys(v.Modules)) {
		if module := v.Modules[name]; !module.Loaded {
			list.addError(reasons.ModuleMissing, v.Self, fmt.Sprintf("kernel module %s is unavailable on %s: %s", name, v.Self, module.Error),
				"install the kernel's modules on that node").Subject = name
		}
	}

	if v.Watchdog.Error != "" {
		list.addWarning(reasons.WatchdogMissing, v.Self, fmt.Sprintf("%s may not be reset in time if it hangs: %s", v.Self, v.Watchdog.Error),
			"load a watchdog driver, or stop the process that uses the watchdog; antlerd retries automatically")
	}

	v.backupProblems(list)
	v.kubernetesProblems(list)
	v.certificateProblem(list)
}

func (v View) backupProblems(list *problemList) {
	if v.Backup.ExportError != "" {
		list.addWarning(reasons.BackupNotExported, v.Self,
			fmt.Sprintf("the last metadata backup on %s was not copied to its volume: %s", v.Self, v.Backup.ExportError),
			"the volume must exist (`antlerctl volume create`) and have space for one more backup than are retained (`antlerctl volume expand`); "+
				"the export is retried with the next backup")
	}

	if v.Backup.Error == "" {
		return
	}

	last := "this node has no backup yet"
	if !v.Backup.Last.IsZero() {
		last = "the last successful backup was at " + formatTime(v.Backup.Last)
	}

	list.addWarning(reasons.BackupFailed, v.Self, fmt.Sprintf("metadata backup failed on %s: %s", v.Self, v.Backup.Error),
		last+"; antlerd retries within minutes")
}

// kubernetesProblems are only warnings: the storage and mounted volumes keep working.
func (v View) kubernetesProblems(list *problemList) {
	if v.K3s != nil && v.K3s.Error != "" {
		list.addWarning(reasons.K3sDown, v.Self, fmt.Sprintf("k3s is not running on %s: %s", v.Self, v.K3s.Error),
			"upgrade the node to an image with k3s, or remove k3s from its configuration")
	}

	// The provisioner uses the local k3s server, so it fails as a consequence.
	if v.K3s != nil && v.K3s.Role == config.K3sServer && (v.K3s.Error != "" || v.K3s.Unready != "") {
		return
	}

	advice := fmt.Sprintf("antlerd retries automatically; see `antlerctl get provisioner -n %s`", v.Self)

	switch p := v.Provisioner; {
	case p == nil:
	case p.Error != "":
		list.addWarning(reasons.ProvisionerFailed, v.Self, "cannot provision Kubernetes claims: "+p.Error, advice)
	case p.TaintsError != "":
		list.addWarning(reasons.TaintFailed, v.Self, "cannot update the Kubernetes taints of dead nodes: "+p.TaintsError, advice)
	case p.StalePodsError != "":
		list.addWarning(reasons.StalePodsFailed, v.Self, "cannot handle the pods with stale mounts: "+p.StalePodsError, advice)
	case p.SnapshotsError != "":
		list.addWarning(reasons.SnapshotsFailed, v.Self, "cannot process Kubernetes VolumeSnapshots: "+p.SnapshotsError, advice)
	}
}

func (v View) certificateProblem(list *problemList) {
	remaining := v.CertificateExpiry.Sub(v.Now)
	if v.CertificateExpiry.IsZero() || remaining >= certificateWarningPeriod {
		return
	}

	verb := "expires"
	if remaining < 0 {
		verb = "expired"
	}

	list.addWarning(reasons.CertificateEnds, v.Self,
		fmt.Sprintf("the certificate of %s %s on %s", v.Self, verb, v.CertificateExpiry.UTC().Format(time.DateOnly)),
		"run `antlerctl gen config` again and give the nodes their new files")
}

// configProblems adds warnings about settings that put data at risk, or that have not been applied.
func (v View) configProblems(list *problemList) {
	replicas, configured := v.Authority.Replicas, v.ConfiguredReplicas()

	addReplicas := "a second replica cannot be added to a running cluster: run `antlerctl metadata backup`, and restore it onto a new cluster " +
		"with two metadata nodes and a witness (docs/runbooks/restore.md#onto-a-new-cluster)"
	moveReplicas := "`antlerctl replication move` shows the next step"

	if v.Cluster.VotersAreReplicas() {
		addReplicas = "add two metadata nodes, which needs no downtime (docs/operate/membership.md#add-metadata-nodes)"
		moveReplicas = "`antlerctl voters` shows the next step"
	}

	if len(configured) == 1 && len(replicas) <= 1 {
		list.addWarning(reasons.OneReplica, "", fmt.Sprintf("the only metadata replica is on %s: if it is lost, all data is lost", configured[0]),
			addReplicas)
	}

	if from, to := v.PendingReplicaMove(); len(from)+len(to) > 0 && len(replicas) > 0 {
		list.addWarning(reasons.ReplicaToMove, "",
			fmt.Sprintf("the replicas are on %s, but configured on %s", enumerate(replicas), enumerate(configured)),
			moveReplicas)
	}

	if v.Cluster.Storage.Copies == 1 {
		advice := "set storage.copies to 2 in the cluster file"
		if len(v.Cluster.WithRole(config.RoleChunkserver)) == 1 {
			advice = "add a second chunkserver, and " + advice
		}

		list.addWarning(reasons.OneCopy, "", "new data has only one copy: a disk failure loses the data on that disk", advice)
	}

	if v.Cluster.Storage.Durability == config.DurabilityLoseSecondsOnPowerCut {
		list.addWarning(reasons.UnsafeDurability, "", "as configured, a power cut loses seconds of acknowledged operations",
			"set storage.durability to safe in the cluster file")
	}
}

// enumerate joins names as in "n1, n2 and n3".
func enumerate(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}

	return strings.Join(names[:last], ", ") + " and " + names[last]
}
