package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"antler/api/constants"
	"antler/api/resources"
	"antler/services/moosefs"
	"antler/services/traffic"
)

// drainTime is what writes that are under way get to end by themselves. mfsmount sends the end
// of one 0.1 s after its last data (WORKER_IDLE_TIMEOUT); one that never pauses is cut off.
const drainTime = 150 * time.Millisecond

func (d *antlerd) pause() traffic.Pause {
	return traffic.Pause{Floating: floatingAddresses(d.config.Cluster), RequestPort: constants.MasterClientPort}
}

// still runs do, which makes snapshots, while all clients wait. MooseFS lets a client write to
// a chunk for some seconds by one word of the master, and a snapshot shares the chunks: what
// is written on would be in the snapshot as well, and in one file but not in another.
//
// So, in this order: the master hears from nobody but the mount that asks for the snapshots,
// and no fsync returns from here on; the snapshots are made; every connection to a chunkserver
// is ended, so that each client has to ask the master before it writes on, which gives it a
// chunk of its own; the master is heard again. What a snapshot has is what a power cut of all
// clients would have left, in all volumes at one moment.
func (d *antlerd) still(ctx context.Context, do func() error) error {
	port, err := d.adminPort(ctx)
	if err != nil {
		return fmt.Errorf("find out who may go on while clients wait: %w", err)
	}

	return d.pause().During(ctx, port, func() error {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(drainTime):
		}

		err := do()
		if err != nil {
			return err
		}

		return d.server.InterruptChunkAccess(ctx)
	})
}

// adminPort is where the connection with the master comes from of the mount through which
// volumes are changed.
func (d *antlerd) adminPort(ctx context.Context) (uint16, error) {
	mount, err := resources.Spec[*resources.ContainerStatus](ctx, d.state, moosefs.AdminMountContainer)
	if err != nil {
		return 0, err
	}

	if mount == nil || !mount.Running {
		return 0, fmt.Errorf("%s doesn't run", moosefs.AdminMountContainer)
	}

	var failed error

	for _, floating := range floatingAddresses(d.config.Cluster) {
		port, err := traffic.HostSockets{}.LocalPort(mount.PID, netip.AddrPortFrom(floating, constants.MasterClientPort))
		if err == nil {
			return port, nil
		}

		failed = errors.Join(failed, err)
	}

	return 0, failed
}
