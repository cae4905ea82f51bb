package drbd

import "antler/api/resources"

// State is the state of the resource as the kernel reports it, in DRBD's terms.
type State struct {
	// Known is true once the initial listing is complete.
	Known bool
	// Exists is true if the kernel has the resource.
	Exists     bool
	Role       resources.ReplicaRole
	Suspended  string
	Disk       string
	Connection string
	PeerRole   resources.ReplicaRole
	PeerDisk   string
	// Replication is Off, Established, SyncSource, SyncTarget, ...
	Replication string
	// Size and OutOfSync are in KiB. They are set only if statistics were requested.
	Size, OutOfSync uint64
	// Connects counts established connections. Verifies counts online verifies that ran to the end.
	Connects, Verifies int
	// SplitBrain is true if the last connection attempt detected a split brain.
	SplitBrain bool
	// Quorate is true if DRBD 9 has quorum, as it always does while its quorum option is off.
	Quorate bool
	// Refusals counts the consecutive connection attempts of a secondary that DRBD itself ended.
	Refusals int
	// DiskFailures counts the transitions to Failed, for any reason, since the disk was attached.
	DiskFailures int
}

// DRBD's names for connection, replication and disk states. Those that other services need are in api/resources.
const (
	Connected        = resources.ConnectionConnected
	Connecting       = "Connecting"
	Disconnecting    = "Disconnecting"
	Established      = "Established"
	VerifyPrefix     = "Verify" // prefix of VerifyS (on the node that started it) and VerifyT (on its peer)
	StandAlone       = "StandAlone"
	DiskConsistent   = "Consistent"
	DiskInconsistent = "Inconsistent"
	DiskOutdated     = "Outdated"
	DiskDiskless     = "Diskless"
	DiskFailed       = "Failed"
	DiskAttaching    = "Attaching"
)

// SuspendReason returns why writes are suspended, or "" if they are not. It ignores the lack of quorum that DRBD 9
// also reports on a secondary, which does not write.
func (s State) SuspendReason() string {
	if s.Suspended == resources.SuspendedQuorum && s.Role != resources.RolePrimary {
		return ""
	}

	return s.Suspended
}

// IsStandAlone reports whether DRBD is neither connected to the peer nor trying to connect.
func (s State) IsStandAlone() bool { return s.Connection == "" || s.Connection == StandAlone }

// Resyncing reports whether a resync is running or paused, in either direction.
func (s State) Resyncing() bool {
	switch s.Replication {
	case "SyncSource", "SyncTarget", "PausedSyncS", "PausedSyncT":
		return true
	}

	return false
}

// SyncPercent returns the percentage of the device that is in sync. It is 100 unless a resync is running.
func (s State) SyncPercent() float64 {
	if !s.Resyncing() || s.Size == 0 || s.OutOfSync > s.Size {
		return 100
	}

	return 100 * float64(s.Size-s.OutOfSync) / float64(s.Size)
}

// Mirrored reports whether this node is primary, every write reaches both replicas, and neither a resync nor an online
// verify is running.
func (s State) Mirrored() bool {
	return s.PrimaryWithPeer() && s.Suspended == "" && s.Replication == Established
}

// PrimaryWithPeer reports whether this node is primary and connected, and both disks are up to date.
func (s State) PrimaryWithPeer() bool {
	return s.Role == resources.RolePrimary && s.Connection == Connected && s.BothUpToDate()
}

// PeerUpToDate reports whether the peer is connected and its disk is UpToDate.
func (s State) PeerUpToDate() bool {
	return s.Connection == Connected && s.PeerDisk == resources.DiskUpToDate
}

// BothUpToDate reports whether the local disk and the peer's disk are UpToDate.
func (s State) BothUpToDate() bool {
	return s.Disk == resources.DiskUpToDate && s.PeerDisk == resources.DiskUpToDate
}

// DiskAttached reports whether the disk state is that of a readable local disk.
func DiskAttached(disk string) bool {
	switch disk {
	case "", DiskDiskless, DiskFailed, DiskAttaching:
		return false
	}

	return true
}
