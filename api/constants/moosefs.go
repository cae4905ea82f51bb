package constants

// MFSUser is the uid and gid of MooseFS's daemons: the image's passwd has the
// same, and data paths belong to it.
const MFSUser = 942

// MinReplicaFree is what must be free beside the next dump, for the changelog to go on while
// somebody makes room: some hours' worth, in bytes.
const MinReplicaFree = 8 << 20

// LowReplicaFree is when somebody should, in bytes.
const LowReplicaFree = 8 * MinReplicaFree
