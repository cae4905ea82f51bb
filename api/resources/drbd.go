package resources

// ConnectionConnected is DRBD's state of an established replication connection.
const ConnectionConnected = "Connected"

// DiskUpToDate is DRBD's state of a disk with consistent, current data.
const DiskUpToDate = "UpToDate"

// SuspendedFencing means that DRBD 8.4 has suspended I/O until the peer is fenced.
const SuspendedFencing = "fencing"

// SuspendedQuorum means that DRBD 9 has suspended I/O because it lost its own quorum.
const SuspendedQuorum = "quorum"

// WaitsForFencing reports whether I/O that is suspended for this reason resumes once the Raft quorum has recorded the
// peer as outdated.
func WaitsForFencing(suspended string) bool {
	return suspended == SuspendedFencing || suspended == SuspendedQuorum
}

// DRBDVersion is a DRBD release series.
type DRBDVersion string

// Supported DRBD versions.
const (
	DRBD84 DRBDVersion = "8.4"
	DRBD9  DRBDVersion = "9"
)

// ReplicaRole is the DRBD role of a node.
type ReplicaRole string

// DRBD roles.
const (
	RolePrimary   ReplicaRole = "Primary"
	RoleSecondary ReplicaRole = "Secondary"
)
