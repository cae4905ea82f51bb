package resources

// ConnectionConnected is DRBD's word for a connection over which it replicates.
const ConnectionConnected = "Connected"

const DiskUpToDate = "UpToDate"

const SuspendedFencing = "fencing"

const SuspendedQuorum = "quorum"

// WaitsForFencing reports whether I/O that is suspended so goes on when our quorum has
// recorded that the peer is outdated.
func WaitsForFencing(suspended string) bool {
	return suspended == SuspendedFencing || suspended == SuspendedQuorum
}

// DRBDVersion is a line of DRBD's releases.
type DRBDVersion string

// The lines that are known.
const (
	DRBD84 DRBDVersion = "8.4"
	DRBD9  DRBDVersion = "9"
)

// ReplicaRole is DRBD's role of a node.
type ReplicaRole string

// DRBD's roles.
const (
	RolePrimary   ReplicaRole = "Primary"
	RoleSecondary ReplicaRole = "Secondary"
)
