package moosefs

import (
	"context"
	"net/netip"

	"antler/services/mfs/protocol"
)

// Master queries mfsmaster for the storage status. Client implements it.
type Master interface {
	Info(ctx context.Context) (protocol.Info, error)
	Chunkservers(ctx context.Context) ([]protocol.Chunkserver, error)
	ForgetChunkserver(ctx context.Context, address netip.AddrPort) error
	Sessions(ctx context.Context) ([]protocol.Session, error)
	Metaloggers(ctx context.Context) ([]protocol.Metalogger, error)
	Health(ctx context.Context) (protocol.Health, error)
}

// Client implements Master over the network.
type Client = protocol.Client
