package events

// Event kinds, in the order of a failover. Kinds describes each of them.
const (
	NodeStarted    Kind = "node.started"
	NodeStopping   Kind = "node.stopping"
	NodeConfigured Kind = "node.configured"
	NodeKubeconfig Kind = "node.kubeconfig"
	NodeUpgrade    Kind = "node.upgrade"
	NodePower      Kind = "node.power"
	DiskWiped      Kind = "disk.wiped"
	ClockSet       Kind = "clock.set"
	NodeFence      Kind = "node.fence"

	AuthorityFormed        Kind = "authority.formed"
	AuthorityConsent       Kind = "authority.consent"
	AuthorityLeader        Kind = "authority.leader"
	AuthorityQuorumLost    Kind = "authority.quorum-lost"
	AuthorityGranted       Kind = "authority.granted"
	AuthorityReleased      Kind = "authority.released"
	AuthorityPaused        Kind = "authority.paused"
	AuthorityResumed       Kind = "authority.resumed"
	AuthorityLeaseLost     Kind = "authority.lease-lost"
	AuthorityOutdated      Kind = "authority.outdated"
	AuthorityUpToDate      Kind = "authority.up-to-date"
	AuthoritySwitchover    Kind = "authority.switchover"
	AuthorityFailover      Kind = "authority.failover"
	AuthorityDiscard       Kind = "authority.discard"
	AuthorityStoreReplaced Kind = "authority.store-replaced"
	AuthorityVotersChanged Kind = "authority.voters-changed"
	AuthorityReplicaMoved  Kind = "authority.replica-moved"
	AuthorityDead          Kind = "authority.dead"
	AuthorityBack          Kind = "authority.back"
	AuthorityTiming        Kind = "authority.timing"
	AuthorityUnstable      Kind = "authority.unstable"

	ReplicationCreated        Kind = "replication.created"
	ReplicationConnected      Kind = "replication.connected"
	ReplicationDisconnected   Kind = "replication.disconnected"
	ReplicationPromoted       Kind = "replication.promoted"
	ReplicationDemoted        Kind = "replication.demoted"
	ReplicationSuspended      Kind = "replication.suspended"
	ReplicationResumed        Kind = "replication.resumed"
	ReplicationResyncStarted  Kind = "replication.resync-started"
	ReplicationResyncFinished Kind = "replication.resync-finished"
	ReplicationCompared       Kind = "replication.compared"
	ReplicationDiffered       Kind = "replication.differed"
	ReplicationSplitBrain     Kind = "replication.split-brain"
	ReplicationIOError        Kind = "replication.io-error"
	ReplicationBrokenOff      Kind = "replication.broken-off"

	MetadataFormatted       Kind = "metadata.formatted"
	MetadataMounted         Kind = "metadata.mounted"
	MetadataUnmounted       Kind = "metadata.unmounted"
	MetadataPromoted        Kind = "metadata.follower-promoted"
	MetadataColdStart       Kind = "metadata.cold-start"
	MetadataMasterStarted   Kind = "metadata.master-started"
	MetadataMasterAnswering Kind = "metadata.master-answering"
	MetadataMasterLoading   Kind = "metadata.master-loading"
	MetadataMasterSilent    Kind = "metadata.master-silent"
	MetadataMended          Kind = "metadata.mended"
	MetadataSaving          Kind = "metadata.saving"
	MetadataSaved           Kind = "metadata.saved"
	MetadataMasterStopped   Kind = "metadata.master-stopped"
	MetadataMasterKilled    Kind = "metadata.master-killed"
	MetadataClientsAdmitted Kind = "metadata.clients-admitted"
	MetadataFull            Kind = "metadata.full"
	MetadataRoomMade        Kind = "metadata.room-made"
	MetadataFailed          Kind = "metadata.failed"
	MetadataBackedUp        Kind = "metadata.backed-up"
	MetadataBackupFailed    Kind = "metadata.backup-failed"

	AddressAdded     Kind = "address.added"
	AddressAnnounced Kind = "address.announced"
	AddressRemoved   Kind = "address.removed"
	AddressConflict  Kind = "address.conflict"

	ClientsReconnect         Kind = "clients.reconnect"
	ChunkserversDisconnected Kind = "chunkservers.disconnected"
	SessionsEnded            Kind = "sessions.ended"
	MountKilled              Kind = "mount.killed"
	MountRestarted           Kind = "mount.restarted"
	StorageDefaults          Kind = "storage.defaults"
	ChunkstoreRefused        Kind = "chunkstore.refused"
	ChunkstoreFailed         Kind = "chunkstore.failed"
	ChunkstoreRecovered      Kind = "chunkstore.recovered"
	ChunkserverRemoved       Kind = "chunkserver.removed"
	DiskDraining             Kind = "disk.draining"
	DiskDrainCancelled       Kind = "disk.drain-cancelled"

	VolumeCreated         Kind = "volume.created"
	VolumeExpanded        Kind = "volume.expanded"
	VolumeExported        Kind = "volume.exported"
	VolumeUnexported      Kind = "volume.unexported"
	VolumeDeleted         Kind = "volume.deleted"
	VolumeAdopted         Kind = "volume.adopted"
	VolumeUndeleted       Kind = "volume.undeleted"
	VolumeExpired         Kind = "volume.expired"
	VolumeModified        Kind = "volume.modified"
	VolumeRestored        Kind = "volume.restored"
	VolumePurged          Kind = "volume.purged"
	VolumeSnapshotFailed  Kind = "volume.snapshot-failed"
	TrashRestored         Kind = "trash.restored"
	TrashPurged           Kind = "trash.purged"
	VolumeReleased        Kind = "volume.released"
	VolumeSnapshotTaken   Kind = "volume.snapshot-taken"
	VolumeSnapshotDeleted Kind = "volume.snapshot-deleted"

	KubernetesPodStale   Kind = "kubernetes.pod-stale"
	KubernetesPodEvicted Kind = "kubernetes.pod-evicted"
	KubernetesTainted    Kind = "kubernetes.tainted"
	KubernetesUntainted  Kind = "kubernetes.untainted"
)

// Kinds lists every event kind, in the order of a failover.
func Kinds() []Info {
	return []Info{
		{NodeStarted, "antlerd started on the node"},
		{NodeStopping, "antlerd received a request to stop"},
		{NodeConfigured, "an operator replaced the node's configuration"},
		{NodeKubeconfig, "an operator replaced the node's kubeconfig"},
		{NodeUpgrade, "a new image was written to the inactive slot; the node reboots into a trial boot"},
		{NodePower, "an operator requested a reboot or a shutdown"},
		{DiskWiped, "an operator wiped a disk or partition of the node"},
		{ClockSet, "the node's wall clock was behind and was stepped forward"},
		{NodeFence, "the node is self-fencing (resetting): it could not stop mfsmaster in time, or its guard expired"},

		{AuthorityFormed, "the quorum recorded that the file system and the initial metadata exist"},
		{AuthorityConsent, "the quorum authorized the creation of the replicas"},
		{AuthorityLeader, "the node learned of a new Raft leader"},
		{AuthorityQuorumLost, "the node cannot reach a Raft leader"},
		{AuthorityGranted, "an epoch was granted to the node"},
		{AuthorityReleased, "the node released its epoch"},
		{AuthorityPaused, "the lease expired; mfsmaster pauses"},
		{AuthorityResumed, "the lease was renewed in time; mfsmaster continues"},
		{AuthorityLeaseLost, "the lease was not renewed in time; the node kills mfsmaster and demotes"},
		{AuthorityOutdated, "the quorum marked a replica as outdated: it may lack acknowledged writes"},
		{AuthorityUpToDate, "the quorum marked a replica as up to date"},
		{AuthoritySwitchover, "an operator requested a switchover"},
		{AuthorityFailover, "an operator forced a failover"},
		{AuthorityDiscard, "an operator resolved a split brain by discarding one replica's changes"},
		{AuthorityStoreReplaced, "an operator readmitted a voter with a new Raft store"},
		{AuthorityVotersChanged, "an operator applied the configured set of voters"},
		{AuthorityReplicaMoved, "an operator moved a replica to another node"},
		{AuthorityDead, "a node was unreachable for longer than its guard, so it is powered off or has self-fenced"},
		{AuthorityBack, "a node that was recorded as dead is reachable again"},
		{AuthorityTiming, "the timing profile changed"},
		{AuthorityUnstable, "a node repeatedly lost contact with the leader, and is passed over until it has been stable"},

		{ReplicationCreated, "DRBD metadata was created on the device"},
		{ReplicationConnected, "the replicas connected"},
		{ReplicationDisconnected, "the replicas disconnected"},
		{ReplicationPromoted, "the replica became primary"},
		{ReplicationDemoted, "the replica became secondary"},
		{ReplicationSuspended, "DRBD suspended I/O until the quorum outdates the peer"},
		{ReplicationResumed, "DRBD resumed I/O"},
		{ReplicationResyncStarted, "a resync of the replicas started"},
		{ReplicationResyncFinished, "the resync finished"},
		{ReplicationCompared, "an online verify found the replicas identical"},
		{ReplicationDiffered, "an online verify found blocks that differ; they are resynced"},
		{ReplicationSplitBrain, "the replicas diverged (split brain); an operator must choose one"},
		{ReplicationIOError, "the replica's backing disk failed"},
		{ReplicationBrokenOff, "the lease expired while I/O was suspended; the node aborts the I/O with a forced detach"},

		{MetadataFormatted, "the file system and the initial metadata were created"},
		{MetadataMounted, "the replica's file system was mounted"},
		{MetadataUnmounted, "the replica's file system was unmounted"},
		{MetadataPromoted, "the follower was promoted, so mfsmaster does not load the metadata"},
		{MetadataColdStart, "a takeover could not use a follower, so mfsmaster loads the metadata; the message says why"},
		{MetadataMasterStarted, "mfsmaster started"},
		{MetadataMasterAnswering, "mfsmaster answers health probes"},
		{MetadataMasterLoading, "mfsmaster is still loading its metadata and is making progress"},
		{MetadataMasterSilent, "mfsmaster stopped answering health probes"},
		{MetadataMended, "deprecated and not emitted: mfsmaster loads its metadata files without a repair"},
		{MetadataSaving, "mfsmaster was asked to save its metadata before a switchover"},
		{MetadataSaved, "mfsmaster saved its metadata before a switchover"},
		{MetadataMasterStopped, "mfsmaster exited"},
		{MetadataMasterKilled, "mfsmaster was killed"},
		{MetadataClientsAdmitted, "the client gate opened for a newly started mfsmaster"},
		{MetadataFull, "the replica's file system has no space for the changelog"},
		{MetadataRoomMade, "obsolete files were pruned from a replica that is low on space"},
		{MetadataFailed, "the node cannot run the active master"},
		{MetadataBackedUp, "a scheduled metadata backup completed"},
		{MetadataBackupFailed, "a scheduled metadata backup failed"},

		{AddressAdded, "the floating address was added to an interface"},
		{AddressAnnounced, "the floating address was announced by gratuitous ARP or a neighbor advertisement"},
		{AddressRemoved, "the floating address was removed"},
		{AddressConflict, "another host answers for the floating address"},

		{ClientsReconnect, "connections to the previous master were reset so that clients reconnect"},
		{ChunkserversDisconnected, "chunkserver connections to an unreachable node were reset so that I/O does not wait for it"},
		{SessionsEnded, "the sessions of departed clients were removed, which releases their file locks"},
		{MountKilled, "a hung mfsmount was killed"},
		{MountRestarted, "an mfsmount that had exited was started again"},
		{StorageDefaults, "the default copies and trash time for new data were applied"},
		{ChunkstoreRefused, "a chunk store was rejected and is not used"},
		{ChunkstoreFailed, "a chunk store that was in use has failed"},
		{ChunkstoreRecovered, "a chunk store that had failed or was rejected is in use"},
		{ChunkserverRemoved, "the master has forgotten the chunkserver of a node that lost the role"},
		{DiskDraining, "an operator started to drain chunk stores of the node"},
		{DiskDrainCancelled, "an operator cancelled a drain"},

		{VolumeCreated, "a volume was created"},
		{VolumeExpanded, "a volume was resized"},
		{VolumeExported, "an export of a volume or directory was created"},
		{VolumeUnexported, "an export was deleted"},
		{VolumeDeleted, "a volume was moved to the archive"},
		{VolumeAdopted, "an existing MooseFS directory was adopted as a volume"},
		{VolumeUndeleted, "a volume was restored from the archive"},
		{VolumeExpired, "an archived volume reached the end of its retention time"},
		{VolumeModified, "a volume's settings or snapshot schedules were changed"},
		{VolumeRestored, "a volume's content was replaced by a snapshot"},
		{VolumePurged, "an operator purged an archived volume"},
		{VolumeSnapshotFailed, "a scheduled snapshot failed and will be retried"},
		{TrashRestored, "files were restored from the trash"},
		{TrashPurged, "an operator purged files from the trash"},
		{VolumeReleased, "a volume was detached from a dead node, automatically or by an operator"},
		{VolumeSnapshotTaken, "a volume snapshot was created"},
		{VolumeSnapshotDeleted, "a volume snapshot was deleted"},

		{KubernetesPodStale, "a pod cannot use its volumes because their mfsmount has exited"},
		{KubernetesPodEvicted, "a pod with a stale mount was evicted, so its controller replaces it"},
		{KubernetesTainted, "a dead node received the out-of-service taint, so Kubernetes deletes its pods"},
		{KubernetesUntainted, "the out-of-service taint was removed: the node is back, or tainting is disabled"},
	}
}
