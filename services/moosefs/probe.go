package moosefs

import (
	"context"
	"net/netip"

	"antler/services/mfs/protocol"
)

// ProbeMaster returns nil if the master at addr answers a request.
func ProbeMaster(ctx context.Context, addr netip.AddrPort) error {
	_, err := protocol.Probe(ctx, addr.String())

	return err
}
