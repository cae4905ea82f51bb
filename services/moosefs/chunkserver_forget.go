package moosefs

import (
	"context"
	"errors"
	"net/netip"

	"antler/api/config"
	"antler/api/events"
	"antler/api/resources"
)

// forgetRemoved makes the master forget the disconnected chunkservers of nodes that no longer have the role. It would
// otherwise wait for them: it makes no copies for 30 minutes after a clean stop, and delays final errors for a week.
func (c *StatusController) forgetRemoved(ctx context.Context, master Master, cluster config.Cluster, servers []resources.ChunkserverStatus) error {
	var failures error

	for _, server := range servers {
		member, known := cluster.Member(server.Node)
		if server.Connected || !known || member.Has(config.RoleChunkserver) {
			continue
		}

		address, err := netip.ParseAddrPort(server.Address)
		if err == nil {
			err = master.ForgetChunkserver(ctx, address)
		}

		if err == nil {
			c.Events.Emit(events.ChunkserverRemoved, 0, server.Node+" is no longer a chunkserver")
		}

		failures = errors.Join(failures, err)
	}

	return failures
}
