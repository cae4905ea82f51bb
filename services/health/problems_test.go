package health_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/reasons"
	"antler/api/resources"
	"antler/services/health"
	"antler/services/health/healthtest"
)

// fault modifies the view of a healthy cluster.
type fault func(*health.View)

func viewWith(faults ...fault) health.View {
	view := healthtest.View()
	all(faults...)(&view)

	return view
}

func all(faults ...fault) fault {
	return func(v *health.View) {
		for _, apply := range faults {
			apply(v)
		}
	}
}

func report(node string, edit func(*resources.Report)) fault {
	return func(v *health.View) { healthtest.Edit(v, node, func(r *resources.NodeReportSpec) { edit(&r.Report) }) }
}

func down(node string) fault {
	return func(v *health.View) { healthtest.Edit(v, node, func(r *resources.NodeReportSpec) { r.Alive = false }) }
}

func services(node, state string, names ...string) fault {
	return report(node, func(r *resources.Report) {
		for _, name := range names {
			r.Services[name] = state
		}
	})
}

// seenBy makes it the view of another node than the active one.
func seenBy(node string) fault {
	return func(v *health.View) { v.Self, v.ActiveSince = node, time.Time{} }
}

// noQuorum also marks the peers as unreachable, as the authority does.
func noQuorum(v *health.View) {
	v.Authority.HaveQuorum, v.Authority.Reason = false, "no quorum"

	for _, member := range v.Cluster.Nodes {
		if member.Name != v.Self {
			down(member.Name)(v)
		}
	}
}

func noHolder(reason string) fault {
	return func(v *health.View) { v.Authority.Holder, v.Authority.Reason = "", reason }
}

func switchover(v *health.View) { v.Authority.Target = "n2" }

func masterPhase(phase, err string) fault {
	return report("n1", func(r *resources.Report) { r.Master.Phase, r.Master.Error = phase, err })
}

func chunkservers(connected int) fault {
	return report("n1", func(r *resources.Report) { r.Master.Chunkservers = connected })
}

func chunks(missing, endangered uint64) fault {
	return func(v *health.View) { v.Storage.Missing, v.Storage.Endangered = missing, endangered }
}

func freeSpace(divisor uint64) fault {
	return report("n1", func(r *resources.Report) { r.Master.FreeSpace = r.Master.TotalSpace / divisor })
}

func tookOver(ago time.Duration) fault {
	return func(v *health.View) { v.ActiveSince = v.Now.Add(-ago) }
}

// outdated makes the replica on n2 outdated.
func outdated(connection string) fault {
	return all(
		func(v *health.View) { v.Authority.UpToDate = []string{"n1"} },
		report("n2", func(r *resources.Report) { r.Replica.Disk, r.Replica.Connection = "Outdated", connection }))
}

// resyncing makes n2 a resync target. The source reports the percentage too.
func resyncing(percent float64) fault {
	return all(outdated("Connected"),
		report("n1", func(r *resources.Report) { r.Replica.SyncPercent = percent }),
		report("n2", func(r *resources.Report) { r.Replica.Disk, r.Replica.SyncPercent = "Inconsistent", percent }))
}

func replicaError(node, phase, err string) fault {
	return report(node, func(r *resources.Report) { r.Replica.Phase, r.Replica.Error = phase, err })
}

func splitBrain(node string) fault {
	return report(node, func(r *resources.Report) { r.Replica.SplitBrain, r.Replica.Error = true, "split brain" })
}

func suspended(cause string) fault {
	return report("n1", func(r *resources.Report) { r.Replica.Suspended = cause })
}

func clockAhead(node string, offset time.Duration) fault {
	return report(node, func(r *resources.Report) { r.ClockAhead = offset })
}

func missingModules(names ...string) fault {
	return func(v *health.View) {
		v.Modules = map[string]resources.ModuleStatusSpec{"vsock": {Loaded: true}}
		for _, name := range names {
			v.Modules[name] = resources.ModuleStatusSpec{Error: "not found"}
		}
	}
}

// unguarded enables dead-node release, with a guarantee from every node but this one.
func unguarded(node string) fault {
	return func(v *health.View) {
		v.Cluster.Kubernetes.DeadNode.Release = true
		v.Authority.Guards = map[string]resources.Guard{"n1": {TTLMS: 1}, "n2": {TTLMS: 1}, "n3": {TTLMS: 1}}
		v.Authority.Guards[node] = resources.Guard{}
	}
}

// metalogger gives n3 a metalogger whose last change has the given age. 0 means that it has none.
func metalogger(age time.Duration) fault {
	return all(
		func(v *health.View) {
			v.Cluster.Nodes[2].Roles = append(v.Cluster.Nodes[2].Roles, config.RoleMetalogger)
		},
		report("n3", func(r *resources.Report) {
			if age > 0 {
				r.Metalogger.LastChange = healthtest.Now().Add(-age)
			}
		}))
}

func oneChunkserver(v *health.View) {
	v.Cluster.Nodes[1].Roles, v.Cluster.Nodes[2].Roles = []config.Role{config.RoleMetadata}, []config.Role{config.RoleWitness}
	chunkservers(1)(v)
}

func oneMetadataNode(v *health.View) { v.Cluster.Nodes[1].Roles[0] = config.RoleWitness }

func noWatchdog(v *health.View) { v.Watchdog.Error = "no such file" }

func provisioner(status resources.ProvisionerStatusSpec) fault {
	return func(v *health.View) { v.Provisioner = &status }
}

func k3s(err string) fault {
	return func(v *health.View) { v.K3s = &resources.K3sStatusSpec{Role: config.K3sServer, Error: err} }
}

func stateError(node string) fault {
	return report(node, func(r *resources.Report) { r.StateError = "read-only" })
}

// identities returns "REASON node" for each problem. It also checks that the reasons are registered, and that the health
// agrees with the problems.
func identities(t *testing.T, status *antlerv1.ClusterStatus) []string {
	t.Helper()

	var out []string

	for _, problem := range status.Problems {
		registered := func(info reasons.Info) bool {
			return string(info.Reason) == problem.Reason && info.Scope.Has(reasons.InStatus)
		}
		require.True(t, slices.ContainsFunc(reasons.All(), registered), problem.Reason)

		out = append(out, strings.TrimSpace(problem.Reason+" "+problem.Node))
	}

	require.Equal(t, len(out) == 0, status.Health == antlerv1.Health_HEALTH_OK, "%s with problems %v", status.Health, out)

	return out
}

func TestHarmlessStatesAreNoProblem(t *testing.T) {
	for name, state := range map[string]fault{
		"healthy":                          all(),
		"clocks at the limits":             all(clockAhead("n2", 5*time.Minute), clockAhead("n3", -2*time.Second)),
		"k3s runs":                         k3s(""),
		"service on standby":               services("n2", resources.ContainerStandby, "mfsmaster"),
		"metalogger is current":            metalogger(time.Minute),
		"metalogger of another version":    all(metalogger(0), report("n3", func(r *resources.Report) { r.Version = "v0" })),
		"metalogger just after a failover": all(metalogger(time.Hour), tookOver(time.Minute)),
	} {
		require.Empty(t, identities(t, viewWith(state).Status()), name)
	}
}

// Each fault causes exactly one problem.
func TestProblemTexts(t *testing.T) {
	const (
		wait        = "wait; `antlerctl events -f` shows the progress"
		checkNode   = "check its power, console and network; it rejoins automatically"
		retries     = "antlerd retries automatically; see `antlerctl get provisioner -n n1`"
		isOutdated  = "replica on n2 lacks acknowledged writes (disk Outdated, connection "
		metalogHint = "see `antlerctl logs mfsmetalogger -n n3`, and check the free space in /var/lib/antler"
	)

	moves := func(n int) fault { return func(v *health.View) { v.Authority.Moves = n } }
	oneCopy := func(v *health.View) { v.Cluster.Storage.Copies = 1 }
	expiry := func(days int) fault { return func(v *health.View) { v.CertificateExpiry = v.Now.AddDate(0, 0, days) } }

	for _, tc := range []struct {
		fault                     fault
		identity, summary, advice string
		noMaster                  bool
	}{
		{func(v *health.View) { v.Authority.Error = "the Raft store is damaged" }, "AUTHORITY_FAILED n1", "the Raft store is damaged", "", false},
		{noQuorum, "NO_QUORUM n1", "n1 cannot reach a Raft leader; this status may be stale",
			"check that a majority of the voters (n1, n2, n3) is running and reachable on TCP port 9441; service then resumes automatically", false},
		{noHolder("start n2"), "NOT_SERVING", "no active master", "start n2", true},
		{masterPhase("mounting", ""), "NOT_SERVING n1", "no active master yet: n1 is taking over in epoch 5 (mounting)", wait, true},
		{func(v *health.View) { v.Authority.Epoch = 6 }, "NOT_SERVING n1",
			"no active master yet: n1 is taking over in epoch 6 (waiting for the replica)", wait, true},
		{masterPhase("failed", "fsck found errors"), "NOT_SERVING n1",
			"no active master: n1 holds epoch 5 but cannot run mfsmaster", "fsck found errors", true},
		{switchover, "SWITCHOVER n1", "a switchover from n1 to n2 is in progress", wait, false},
		{all(switchover, noHolder("")), "SWITCHOVER", "no active master: a switchover to n2 is in progress", wait, true},
		{all(switchover, masterPhase("stopping", ""), func(v *health.View) { v.Authority.Reason = "n2 is outdated" }),
			"NOT_SERVING n1", "no active master: n1 is stepping down in epoch 5", "n2 is outdated", true},

		{down("n3"), "NODE_DOWN n3", "n3 is unreachable (last contact 2026-03-01T12:00:00Z)", checkNode, false},
		{func(v *health.View) { delete(v.Reports, "n3") }, "NODE_DOWN n3", "n3 is unreachable (no contact yet)", checkNode, false},
		{all(down("n3"), func(v *health.View) { v.Authority.Guards = map[string]resources.Guard{"n3": {TTLMS: 1, Dead: true}} }), "NODE_RELEASED n3",
			"n3 is unreachable (last contact 2026-03-01T12:00:00Z) and is known to be off or reset: other nodes may use its volumes", checkNode, false},
		{unguarded("n2"), "NODE_UNGUARDED n2", "n2 has not guaranteed to self-fence: if it fails, its volumes stay attached",
			"this clears within seconds of antlerd's start; otherwise check in its log that its watchdog (/dev/watchdog) is fast " +
				"enough, and that all voters run the same version", false},
		{stateError("n3"), "STATE_FAILED n3", "state disk (/var/lib/antler) on n3: read-only",
			"the node keeps running from memory, but may not survive a reboot: free space, or replace the card (see `antlerctl node replace n3`)", false},
		{services("n3", "ended with exit code 1", "mfsmount"), "SERVICE_DOWN n3", "mfsmount is not running on n3: ended with exit code 1",
			"antlerd retries automatically; see `antlerctl logs mfsmount -n n3`", false},

		{services("n2", resources.ContainerStarting, "mfsmount", "mfsmount-admin"), "SERVICES_STARTING n2",
			"n2 is starting mfsmount, mfsmount-admin", "wait; `antlerctl services -n n2` shows the progress", false},
		{clockAhead("n2", -time.Hour), "CLOCKS_DIFFER n2", "the clock of n2 differs from that of the active node n1 by 1h0m0s",
			"synchronize the clocks with NTP: without it a node follows the active node's clock, but never backward; after a failover" +
				" to a node whose clock is behind, recently written files cannot be written for that long", false},
		{all(clockAhead("n2", -time.Hour), clockAhead("n3", -time.Hour-time.Second)), "CLOCKS_DIFFER n1",
			"the clock of the active node n1 differs from all others by 1h0m0s",
			"synchronize the clocks with NTP: without it a node follows the active node's clock, but never backward; after a failover" +
				" to a node whose clock is behind, recently written files cannot be written for that long", false},
		{metalogger(time.Hour), "METALOGGER_BEHIND n3",
			"the metalogger on n3 has recorded no change since 2026-03-01T11:00:00Z: if all replicas are lost, so are later changes", metalogHint, false},
		{metalogger(0), "METALOGGER_BEHIND n3",
			"the metalogger on n3 has recorded no changes: it cannot be used if all replicas are lost", metalogHint, false},

		{report("n2", func(r *resources.Report) { r.AddressError = "no such network" }), "ADDRESS_FAILED n2", "floating address on n2: no such network", "", false},
		{func(v *health.View) { v.Address.Error = "conflict" }, "ADDRESS_FAILED n1", "floating address on n1: conflict", "", false},
		{all(tookOver(3*time.Second), report("n1", func(r *resources.Report) { r.Addresses = nil })), "ADDRESS_RETURNING n1",
			"n1 has taken over but has not added the floating address yet", "wait: it is added within seconds", false},

		{replicaError("n2", "refused", "/dev/vdb holds ext4"), "REPLICA_FAILED n2", "replica on n2: /dev/vdb holds ext4", "", false},
		{replicaError("n2", "missing", ""), "REPLICA_MISSING n2", "the disk of the replica on n2 is missing", "connect the disk", false},
		{suspended("fencing"), "REPLICA_FROZEN n1", "I/O is suspended on the replica on n1 (fencing)",
			"I/O resumes automatically when the node has fenced its peer through the Raft leader", false},
		{suspended("user"), "REPLICA_FROZEN n1", "I/O is suspended on the replica on n1 (user)", "see `antlerctl get replica -n n1`", false},
		{resyncing(45), "REPLICA_SYNCING n2", "replica on n2 is resyncing (45 %)", "wait: until it completes, only one replica has all writes", false},
		{outdated("Connected"), "REPLICA_OUTDATED n2", isOutdated + "Connected)",
			"wait: it is connected to its peer and catches up automatically", false},
		{outdated("Connecting"), "REPLICA_OUTDATED n2", isOutdated + "Connecting)",
			"it resyncs automatically when it can reach its peer on TCP port 7789", false},
		{all(outdated("Connecting"), moves(7)), "REPLICA_OUTDATED n2", isOutdated + "Connecting)",
			"it resyncs automatically when it can reach its peer on TCP port 7796", false},
		{all(outdated("Connecting"), moves(9)), "REPLICA_OUTDATED n2", isOutdated + "Connecting)",
			"it resyncs automatically when it can reach its peer on TCP port 7790", false},
		{report("n1", func(r *resources.Report) { r.Master.ReplicaFree = 40 << 20 }), "REPLICA_FILLING n1",
			"the metadata file system has 40 MiB free beyond the next metadata dump",
			"remove stray files from /var/lib/antler/meta/replica; below 8 MiB the master is stopped", false},

		{chunkservers(2), "CHUNKSERVERS_MISSING", "2 of 3 chunkservers are connected",
			"one without a usable disk does not count (`antlerctl disk list`); `antlerctl get moosefs` on the active node lists them; check the others with `antlerctl logs mfschunkserver -n NODE`", false},
		{all(chunkservers(1), tookOver(3*time.Second)), "CHUNKSERVERS_RETURNING", "n1 took over 3 s ago; 1 of 3 chunkservers have reconnected",
			"wait: running chunkservers reconnect within seconds", false},
		{chunks(1, 0), "CHUNKS_WITHOUT_COPY", "1 chunk has no copy although all chunkservers are connected",
			"if mfsmaster was killed within the last hour, wait: chunks that it was modifying are readable again a minute or two " +
				"after its start, and chunks that it had allocated but no client had written disappear within the hour; otherwise a disk " +
				"has lost them: bring it back", false},
		{chunks(0, 7), "CHUNKS_ENDANGERED", "7 chunks have only one of several copies",
			"wait: all chunkservers are connected, and MooseFS re-replicates automatically", false},
		{all(chunks(0, 7), oneChunkserver), "CHUNKS_ENDANGERED", "7 chunks have only one of several copies",
			"add a chunkserver: each copy needs its own", false},
		{freeSpace(20), "SPACE_LOW", "only 5 % of the storage is free", "delete data, or add a chunkserver", false},
		{func(v *health.View) {
			v.Stores = map[string]resources.ChunkStoreStatusSpec{"0": {Configured: "/dev/vdc", Error: "it holds ntfs"}}
		},
			"CHUNK_STORE_FAILED n1", "chunk store /dev/vdc on n1: it holds ntfs", "", false},

		{missingModules("drbd"), "MODULE_MISSING n1", "kernel module drbd is unavailable on n1: not found", "install the kernel's modules on that node", false},
		{noWatchdog, "WATCHDOG_MISSING n1", "n1 may not be reset in time if it hangs: no such file",
			"load a watchdog driver, or stop the process that uses the watchdog; antlerd retries automatically", false},
		{k3s("not in this image"), "K3S_DOWN n1", "k3s is not running on n1: not in this image",
			"upgrade the node to an image with k3s, or remove k3s from its configuration", false},
		{provisioner(resources.ProvisionerStatusSpec{Error: "no kubeconfig"}), "PROVISIONER_FAILED n1",
			"cannot provision Kubernetes claims: no kubeconfig", retries, false},
		{provisioner(resources.ProvisionerStatusSpec{TaintsError: "forbidden"}), "TAINT_FAILED n1",
			"cannot update the Kubernetes taints of dead nodes: forbidden", retries, false},
		{provisioner(resources.ProvisionerStatusSpec{SnapshotsError: "forbidden"}), "SNAPSHOTS_FAILED n1",
			"cannot process Kubernetes VolumeSnapshots: forbidden", retries, false},
		{func(v *health.View) { v.Backup.Error = "disk full" }, "BACKUP_FAILED n1", "metadata backup failed on n1: disk full",
			"this node has no backup yet; antlerd retries within minutes", false},
		{func(v *health.View) { v.Backup.Error, v.Backup.Last = "disk full", v.Now.Add(-time.Hour) }, "BACKUP_FAILED n1",
			"metadata backup failed on n1: disk full", "the last successful backup was at 2026-03-01T11:00:00Z; antlerd retries within minutes", false},
		{func(v *health.View) { v.Backup.ExportError = "quota exceeded" }, "BACKUP_NOT_EXPORTED n1",
			"the last metadata backup on n1 was not copied to its volume: quota exceeded",
			"the volume must exist (`antlerctl volume create`) and have space for one more backup than are retained (`antlerctl " +
				"volume expand`); the export is retried with the next backup", false},
		{expiry(20), "CERTIFICATE_ENDS n1", "the certificate of n1 expires on 2026-03-21",
			"run `antlerctl gen config` again and give the nodes their new files", false},
		{expiry(-1), "CERTIFICATE_ENDS n1", "the certificate of n1 expired on 2026-02-28",
			"run `antlerctl gen config` again and give the nodes their new files", false},

		{all(oneMetadataNode, func(v *health.View) { v.Authority.Replicas = []string{"n1"} }), "ONE_REPLICA",
			"the only metadata replica is on n1: if it is lost, all data is lost",
			"a second replica cannot be added to a running cluster: run `antlerctl metadata backup`, and restore it onto a new " +
				"cluster with two metadata nodes and a witness (docs/runbooks/restore.md#onto-a-new-cluster)", false},
		{oneMetadataNode, "REPLICA_TO_MOVE", "the replicas are on n1 and n2, but configured on n1",
			"`antlerctl replication move` shows the next step", false},
		{oneCopy, "ONE_COPY", "new data has only one copy: a disk failure loses the data on that disk",
			"set storage.copies to 2 in the cluster file", false},
		{all(oneCopy, oneChunkserver), "ONE_COPY", "new data has only one copy: a disk failure loses the data on that disk",
			"add a second chunkserver, and set storage.copies to 2 in the cluster file", false},
		{func(v *health.View) { v.Cluster.Storage.Durability = config.DurabilityLoseSecondsOnPowerCut }, "UNSAFE_DURABILITY",
			"as configured, a power cut loses seconds of acknowledged operations", "set storage.durability to safe in the cluster file", false},
	} {
		t.Run(tc.identity, func(t *testing.T) {
			status := viewWith(tc.fault).Status()
			require.Equal(t, []string{tc.identity}, identities(t, status))
			require.Equal(t, tc.noMaster, status.Health == antlerv1.Health_HEALTH_DOWN)

			problem := status.Problems[0]
			require.Equal(t, tc.summary, problem.Summary)
			require.Equal(t, tc.advice, problem.Advice)
		})
	}
}

// A consequence is omitted while its cause is listed. Unavailable data and independent problems are always listed.
func TestOneProblemPerCause(t *testing.T) {
	const exited = "ended with exit code 1"

	booting := func(node string) fault {
		return services(node, resources.ContainerStarting, "mfschunkserver", "mfsmetalogger", "mfsmount", "mfsmount-admin")
	}

	for name, tc := range map[string]struct {
		fault fault
		want  []string
	}{
		"boot": {
			all(booting("n1"), booting("n2"), booting("n3"), chunkservers(0), tookOver(time.Second)),
			[]string{"SERVICES_STARTING n1", "SERVICES_STARTING n2", "SERVICES_STARTING n3"},
		},
		"one service fails during a boot": {all(booting("n2"), services("n2", exited, "mfsmount")), []string{"SERVICE_DOWN n2", "SERVICES_STARTING n2"}},
		"services fail differently": {
			all(services("n2", exited, "mfsmount"), services("n2", "no image", "mfsmetalogger")), []string{"SERVICE_DOWN n2", "SERVICE_DOWN n2"},
		},
		"mfsmaster exits on the holder":  {all(masterPhase("failed", "crashed"), services("n1", exited, "mfsmaster")), []string{"NOT_SERVING n1"}},
		"mfsmaster fails on the standby": {services("n2", "no image", "mfsmaster"), []string{"SERVICE_DOWN n2"}},

		"quorum lost":                               {all(noQuorum, masterPhase("stopped", ""), suspended("fencing"), unguarded("n1")), []string{"NO_QUORUM n1"}},
		"quorum lost on the standby":                {all(seenBy("n2"), noQuorum), []string{"NO_QUORUM n2"}},
		"quorum lost and master failed":             {all(noQuorum, masterPhase("failed", "fsck")), []string{"NO_QUORUM n1", "NOT_SERVING n1"}},
		"quorum lost and I/O suspended by the user": {all(noQuorum, suspended("user")), []string{"NO_QUORUM n1", "REPLICA_FROZEN n1"}},

		"holder down":                   {all(seenBy("n2"), down("n1")), []string{"NOT_SERVING n1", "NODE_DOWN n1"}},
		"holder down during switchover": {all(seenBy("n2"), down("n1"), switchover), []string{"NOT_SERVING n1", "NODE_DOWN n1"}},
		"target down during switchover": {all(switchover, noHolder("n2 is down"), down("n2")), []string{"NOT_SERVING", "NODE_DOWN n2"}},

		"chunkserver node down":             {all(down("n3"), chunkservers(2), chunks(0, 7)), []string{"NODE_DOWN n3"}},
		"chunkserver node down at takeover": {all(down("n3"), chunkservers(2), tookOver(time.Second)), []string{"NODE_DOWN n3"}},
		"chunkserver node down with data":   {all(down("n3"), chunkservers(2), chunks(3, 7)), []string{"NODE_DOWN n3", "CHUNKS_AWAY"}},
		"chunkserver exits":                 {all(services("n3", exited, "mfschunkserver"), chunkservers(2)), []string{"SERVICE_DOWN n3"}},
		"chunkserver disconnected":          {all(chunkservers(2), chunks(3, 7)), []string{"CHUNKSERVERS_MISSING", "CHUNKS_AWAY"}},
		"chunkservers reconnecting":         {all(chunkservers(1), tookOver(time.Second), chunks(3, 7), freeSpace(20)), []string{"CHUNKSERVERS_RETURNING"}},
		"more chunkservers gone than nodes": {all(down("n3"), chunkservers(1)), []string{"NODE_DOWN n3", "CHUNKSERVERS_MISSING"}},
		"other service does not explain it": {all(services("n3", exited, "mfsmount"), chunkservers(2)), []string{"SERVICE_DOWN n3", "CHUNKSERVERS_MISSING"}},
		"chunkserver of another node is gone": {
			all(down("n3"), chunkservers(2), func(v *health.View) {
				v.Storage.Chunkservers = []resources.ChunkserverStatus{{Node: "n1", Connected: true}, {Node: "n2"}, {Node: "n3", Connected: true}}
			}),
			[]string{"NODE_DOWN n3", "CHUNKSERVERS_MISSING"},
		},

		"split brain":                   {all(splitBrain("n1"), splitBrain("n2"), outdated("StandAlone")), []string{"REPLICA_FAILED n2"}},
		"split brain seen by one side":  {all(splitBrain("n1"), outdated("Connecting")), []string{"REPLICA_FAILED n1"}},
		"split brain without a holder":  {all(splitBrain("n1"), splitBrain("n2"), noHolder("")), []string{"NOT_SERVING", "REPLICA_FAILED n1"}},
		"split brain and a failed disk": {all(splitBrain("n1"), splitBrain("n2"), replicaError("n1", "up", "disk failed")), []string{"REPLICA_FAILED n1", "REPLICA_FAILED n2"}},

		"drbd missing":              {all(missingModules("drbd"), replicaError("n1", "down", "no module")), []string{"MODULE_MISSING n1"}},
		"drbd misconfigured":        {all(missingModules("drbd"), replicaError("n1", "up", "disk failed")), []string{"REPLICA_FAILED n1", "MODULE_MISSING n1"}},
		"fuse missing":              {all(missingModules("fuse"), services("n1", exited, "mfsmount", "mfsvolume-a")), []string{"MODULE_MISSING n1"}},
		"fuse missing, not a mount": {all(missingModules("fuse"), services("n1", exited, "mfsmetalogger")), []string{"SERVICE_DOWN n1", "MODULE_MISSING n1"}},
		"watchdog missing":          {all(noWatchdog, unguarded("n1")), []string{"WATCHDOG_MISSING n1"}},
		"another node is unguarded": {all(noWatchdog, unguarded("n2")), []string{"NODE_UNGUARDED n2", "WATCHDOG_MISSING n1"}},
		"metalogger exits":          {all(metalogger(time.Hour), services("n3", exited, "mfsmetalogger")), []string{"SERVICE_DOWN n3"}},
		"metalogger's disk fails":   {all(metalogger(time.Hour), stateError("n3")), []string{"STATE_FAILED n3"}},
		"k3s server missing":        {all(k3s("not in this image"), provisioner(resources.ProvisionerStatusSpec{Error: "no kubeconfig"})), []string{"K3S_DOWN n1"}},
		"two clocks are wrong":      {all(clockAhead("n2", -time.Hour), clockAhead("n3", time.Hour)), []string{"CLOCKS_DIFFER n2", "CLOCKS_DIFFER n3"}},
		"no clock to compare with":  {all(clockAhead("n2", -time.Hour), noHolder("")), []string{"NOT_SERVING"}},

		"errors come before warnings": {all(switchover, down("n3")), []string{"NODE_DOWN n3", "SWITCHOVER n1"}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tc.want, identities(t, viewWith(tc.fault).Status()))
		})
	}
}

func TestAdviceWhileOnlyUpToDateReplicaIsDown(t *testing.T) {
	status := viewWith(seenBy("n2"), down("n1"), outdated("Connecting"), func(v *health.View) { v.Authority.Reason = "start n1" }).Status()

	require.Equal(t, []string{"NOT_SERVING n1", "NODE_DOWN n1", "REPLICA_OUTDATED n2"}, identities(t, status))
	require.Equal(t, "no active master (epoch 5 was granted to n1)", status.Problems[0].Summary)
	require.Equal(t, "start n1", status.Problems[0].Advice)
	require.Equal(t, "it resyncs automatically when n1 is back", status.Problems[2].Advice)
}

// A starting service is only a warning, but it must fail a trial boot and block a restart like one that has exited.
func TestStartingServiceIsNotHealthy(t *testing.T) {
	status := viewWith(services("n2", resources.ContainerStarting, "mfsmount")).Status()

	require.Equal(t, antlerv1.Problem_SEVERITY_WARNING, status.Problems[0].Severity)
	require.Equal(t, antlerv1.Health_HEALTH_DEGRADED, status.Health)
	require.Equal(t, []string{"mfsmount"}, status.Nodes[1].ServicesDown)
	require.NotEmpty(t, health.NodeProblem(status, "n2"))
	require.NotEmpty(t, health.RestartBlocker(status, "n2"))
}

// Programs compare two statuses by reason, node and subject.
func TestProblemIdentityIgnoresChangingNumbers(t *testing.T) {
	for _, pair := range [][2]fault{
		{all(tookOver(2*time.Second), chunkservers(1)), all(tookOver(3*time.Second), chunkservers(2))},
		{resyncing(20), resyncing(45)},
		{freeSpace(20), freeSpace(50)},
		{services("n2", resources.ContainerStarting, "mfsmount", "mfsmount-admin"), services("n2", resources.ContainerStarting, "mfsmount")},
	} {
		before, after := viewWith(pair[0]).Problems(), viewWith(pair[1]).Problems()
		require.Len(t, before, 1)
		require.Len(t, after, 1)

		a, b := before[0], after[0]
		require.NotEqual(t, a.Summary, b.Summary)
		require.Equal(t, [3]string{a.Reason, a.Node, a.Subject}, [3]string{b.Reason, b.Node, b.Subject})
	}
}

func TestSubjectDistinguishesProblemsOfOneReason(t *testing.T) {
	problems := viewWith(missingModules("fuse", "drbd")).Problems()

	require.Len(t, problems, 2)
	require.Equal(t, problems[0].Reason, problems[1].Reason)
	require.NotEqual(t, problems[0].Subject, problems[1].Subject)
}

// Programs match a failed service by Problem.subject, so services that fail alike still get one problem each.
func TestServiceDownHasOneSubject(t *testing.T) {
	var subjects []string
	for _, problem := range viewWith(services("n2", "containerd is down", "mfsmount", "mfsmount-admin")).Status().Problems {
		subjects = append(subjects, problem.Reason+" "+problem.Subject)
	}

	require.Equal(t, []string{"SERVICE_DOWN mfsmount", "SERVICE_DOWN mfsmount-admin"}, subjects)
}
