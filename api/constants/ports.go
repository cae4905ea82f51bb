package constants

// TCP ports of the services on each node.
const (
	// APIPort serves the gRPC API, for clients and for other nodes.
	APIPort = 9440
	// RaftPort carries Raft traffic between voters.
	RaftPort = 9441
	// MetricsPort serves metrics on the loopback address, and with mTLS on the node's address.
	MetricsPort = 9442
	// ReplicationPort is the first port of DRBD's range.
	ReplicationPort = 7789
	// ReplicationPortCount is the size of that range. Each replica move advances to the next port, and wraps around at
	// the end.
	ReplicationPortCount = 8

	// The default ports of MooseFS, from its manual pages.
	MasterMetaloggerPort  = 9419
	MasterChunkserverPort = 9420
	MasterClientPort      = 9421
	ChunkserverPort       = 9422
)
