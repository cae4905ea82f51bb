package constants

// Ports of the services on each node.
const (
	APIPort  = 9440
	RaftPort = 9441
	// MetricsPort is on the loopback address, and with mTLS on the node's own.
	MetricsPort     = 9442
	ReplicationPort = 7789
	// ReplicationPorts are used in turn: one more each time that a replica moves.
	ReplicationPorts = 8
	// MooseFS's own, from its manual pages.
	MasterMetaloggerPort  = 9419
	MasterChunkserverPort = 9420
	MasterClientPort      = 9421
	ChunkserverPort       = 9422
)
