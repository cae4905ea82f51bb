package constants

// MFSUser is the UID and GID of the MooseFS daemons. It matches the image's passwd file and owns the data directories.
const MFSUser = 942

// MinReplicaFree is the free space, in bytes, that mfsmaster needs on the replica in addition to its next metadata
// dump. It holds a few hours of changelog, which gives the operator time to free space.
const MinReplicaFree = 8 << 20

// LowReplicaFree is the free space, in bytes, below which antlerd prunes old files and warns the operator.
const LowReplicaFree = 8 * MinReplicaFree
