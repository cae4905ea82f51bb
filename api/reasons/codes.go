package reasons

// Status problems: quorum and active master.
const (
	AuthorityFailed Reason = "AUTHORITY_FAILED"
	NoQuorum        Reason = "NO_QUORUM"
	NotVoting       Reason = "NOT_VOTING"
	NotServing      Reason = "NOT_SERVING"
	Switchover      Reason = "SWITCHOVER"
)

// Status problems: nodes.
const (
	NodeDown         Reason = "NODE_DOWN"
	NodeUnstable     Reason = "NODE_UNSTABLE"
	NodeReleased     Reason = "NODE_RELEASED"
	NodeUnguarded    Reason = "NODE_UNGUARDED"
	WatchdogMissing  Reason = "WATCHDOG_MISSING"
	ModuleMissing    Reason = "MODULE_MISSING"
	StateFailed      Reason = "STATE_FAILED"
	ServiceDown      Reason = "SERVICE_DOWN"
	ServicesStarting Reason = "SERVICES_STARTING"
	MountHung        Reason = "MOUNT_HUNG"
	MountRestarted   Reason = "MOUNT_RESTARTED"
	ClocksDiffer     Reason = "CLOCKS_DIFFER"
	ConfigDiffers    Reason = "CONFIG_DIFFERS"
	CertificateEnds  Reason = "CERTIFICATE_ENDS"
	AddressFailed    Reason = "ADDRESS_FAILED"
	AddressReturning Reason = "ADDRESS_RETURNING"
)

// Status problems: metadata.
const (
	ReplicaFailed     Reason = "REPLICA_FAILED"
	ReplicaMissing    Reason = "REPLICA_MISSING"
	ReplicaFrozen     Reason = "REPLICA_FROZEN"
	ReplicaSyncing    Reason = "REPLICA_SYNCING"
	ReplicaOutdated   Reason = "REPLICA_OUTDATED"
	ReplicaFilling    Reason = "REPLICA_FILLING"
	ReplicaToMove     Reason = "REPLICA_TO_MOVE"
	OneReplica        Reason = "ONE_REPLICA"
	MetaloggerBehind  Reason = "METALOGGER_BEHIND"
	BackupFailed      Reason = "BACKUP_FAILED"
	BackupNotExported Reason = "BACKUP_NOT_EXPORTED"
)

// Status problems: chunk storage.
const (
	ChunkserversMissing   Reason = "CHUNKSERVERS_MISSING"
	ChunkserversReturning Reason = "CHUNKSERVERS_RETURNING"
	ChunkStoreFailed      Reason = "CHUNK_STORE_FAILED"
	DiskDraining          Reason = "DISK_DRAINING"
	ChunksAway            Reason = "CHUNKS_AWAY"
	ChunksWithoutCopy     Reason = "CHUNKS_WITHOUT_COPY"
	ChunksEndangered      Reason = "CHUNKS_ENDANGERED"
	SpaceLow              Reason = "SPACE_LOW"
	OneCopy               Reason = "ONE_COPY"
	UnsafeDurability      Reason = "UNSAFE_DURABILITY"
)

// Status problems: Kubernetes.
const (
	K3sDown                Reason = "K3S_DOWN"
	K3sNotReady            Reason = "K3S_NOT_READY"
	K3sCertificateExpiring Reason = "K3S_CERTIFICATE_EXPIRING"
	KubeconfigExpiring     Reason = "KUBECONFIG_EXPIRING"
	ProvisionerFailed      Reason = "PROVISIONER_FAILED"
	SnapshotsFailed        Reason = "SNAPSHOTS_FAILED"
	TaintFailed            Reason = "TAINT_FAILED"
	PodsStale              Reason = "PODS_STALE"
	StalePodsFailed        Reason = "STALE_PODS_FAILED"
)

// Errors that any call can return.
const (
	BadField        Reason = "BAD_FIELD"
	NoIdentity      Reason = "NO_IDENTITY"
	Role            Reason = "ROLE"
	NobodyServes    Reason = "NOBODY_SERVES"
	Moved           Reason = "MOVED"
	NodeUnreachable Reason = "NODE_UNREACHABLE"
	Unavailable     Reason = "UNAVAILABLE"
	Timeout         Reason = "TIMEOUT"
	Canceled        Reason = "CANCELED"
	Failed          Reason = "FAILED"
	Bug             Reason = "BUG"
)

// Errors of switchover and forced failover.
const (
	NoTarget          Reason = "NO_TARGET"
	TargetDown        Reason = "TARGET_DOWN"
	TargetNotUpToDate Reason = "TARGET_NOT_UP_TO_DATE"
	TargetFailed      Reason = "TARGET_FAILED"
	ForceNeeded       Reason = "FORCE_NEEDED"
	NotBegun          Reason = "NOT_BEGUN"
	NotCompared       Reason = "NOT_COMPARED"
	NotReleased       Reason = "NOT_RELEASED"
	NotYet            Reason = "NOT_YET"
	ReplicasDiffer    Reason = "REPLICAS_DIFFER"
)

// Errors of restore and split-brain resolution.
const (
	NoSource     Reason = "NO_SOURCE"
	Serving      Reason = "SERVING"
	Restoring    Reason = "RESTORING"
	NoReplica    Reason = "NO_REPLICA"
	OtherVersion Reason = "OTHER_VERSION"
	NotLoaded    Reason = "NOT_LOADED"
	NoSplitBrain Reason = "NO_SPLIT_BRAIN"
	NotServed    Reason = "NOT_SERVED"
	NotSaved     Reason = "NOT_SAVED"
)

// Reasons for which an import is refused.
const (
	HasFileSystem   Reason = "HAS_FILE_SYSTEM"
	StoreUnreadable Reason = "STORE_UNREADABLE"
	OtherPlan       Reason = "OTHER_PLAN"
	ImportLoses     Reason = "IMPORT_LOSES"
)

// Errors of configuration, membership and upgrades.
const (
	ConfigRefused          Reason = "CONFIG_REFUSED"
	NotConfiguredHere      Reason = "NOT_CONFIGURED_HERE"
	FloatingAddressChanges Reason = "FLOATING_ADDRESS_CHANGES"
	ReplicaThere           Reason = "REPLICA_THERE"
	Votes                  Reason = "VOTES"
	NotApplicable          Reason = "NOT_APPLICABLE"
	CannotMoveReplica      Reason = "CANNOT_MOVE_REPLICA"
	NotHealthy             Reason = "NOT_HEALTHY"
	NodeNeeded             Reason = "NODE_NEEDED"
	NodeStopping           Reason = "NODE_STOPPING"
	NoPowerControl         Reason = "NO_POWER_CONTROL"
	UpgradeRefused         Reason = "UPGRADE_REFUSED"
	KubeconfigRefused      Reason = "KUBECONFIG_REFUSED"
	NoKubeconfig           Reason = "NO_KUBECONFIG"
	DiskInUse              Reason = "DISK_IN_USE"
	NotDrained             Reason = "NOT_DRAINED"
	NoRoomToDrain          Reason = "NO_ROOM_TO_DRAIN"
	DiskChanged            Reason = "DISK_CHANGED"
	LastReplica            Reason = "LAST_REPLICA"
)

// Errors of volume calls.
const (
	Invalid            Reason = "INVALID"
	VolumeNotFound     Reason = "VOLUME_NOT_FOUND"
	VolumeExists       Reason = "VOLUME_EXISTS"
	VolumeState        Reason = "VOLUME_STATE"
	VolumesUnavailable Reason = "VOLUMES_UNAVAILABLE"
	NodeAlive          Reason = "NODE_ALIVE"
)

// Errors of export calls.
const (
	ExportNotFound     Reason = "EXPORT_NOT_FOUND"
	ExportExists       Reason = "EXPORT_EXISTS"
	ExportsUnsupported Reason = "EXPORTS_UNSUPPORTED"
)

// Errors of log and resource queries.
const (
	NoService  Reason = "NO_SERVICE"
	NoType     Reason = "NO_TYPE"
	NoResource Reason = "NO_RESOURCE"
)

// Rejections by the Raft leader or state machine. See FromRejection.
const (
	UnknownCommand     Reason = "UNKNOWN_COMMAND"
	Malformed          Reason = "MALFORMED"
	NoConsent          Reason = "NO_CONSENT"
	AlreadyConsented   Reason = "ALREADY_CONSENTED"
	AlreadyFormatted   Reason = "ALREADY_FORMATTED"
	StaleEpoch         Reason = "STALE_EPOCH"
	StaleTerm          Reason = "STALE_TERM"
	StaleRun           Reason = "STALE_RUN"
	StaleObservation   Reason = "STALE_OBSERVATION"
	NotHolder          Reason = "NOT_HOLDER"
	IsHolder           Reason = "IS_HOLDER"
	NotReplica         Reason = "NOT_REPLICA"
	IsReplica          Reason = "IS_REPLICA"
	NotUpToDate        Reason = "NOT_UP_TO_DATE"
	UpToDate           Reason = "UP_TO_DATE"
	OldVersion         Reason = "OLD_VERSION"
	ForeignMetadata    Reason = "FOREIGN_METADATA"
	HoldTooLong        Reason = "HOLD_TOO_LONG"
	NobodySigned       Reason = "NOBODY_SIGNED"
	LeaseRunning       Reason = "LEASE_RUNNING"
	Dead               Reason = "DEAD"
	CannotReplace      Reason = "CANNOT_REPLACE"
	CannotChangeVoters Reason = "CANNOT_CHANGE_VOTERS"
	CannotSetProfile   Reason = "CANNOT_SET_PROFILE"
	NoLeader           Reason = "NO_LEADER"
)

// Errors that antlerctl produces itself.
const (
	Usage           Reason = "USAGE"
	NoConfiguration Reason = "NO_CONFIGURATION"
	NoNodeAnswers   Reason = "NO_NODE_ANSWERS"
	NodesFailed     Reason = "NODES_FAILED"
	NotBegunYet     Reason = "NOT_BEGUN_YET"
)
