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

// drainTime lets writes in flight complete. mfsmount finishes a write 0.1 s after its last data (WORKER_IDLE_TIMEOUT);
// a write that never pauses is interrupted.
const drainTime = 150 * time.Millisecond

func (d *antlerd) pause() traffic.Pause {
	return traffic.Pause{Floating: floatingAddresses(d.config.Cluster), RequestPort: constants.MasterClientPort}
}

// quiesce pauses all clients while do creates snapshots. One grant from the master lets a client write to a chunk for
// several seconds, and a snapshot shares its chunks with the source. Without quiescing, later writes would reach the
// snapshot too, in some files but not in others.
//
// The steps are:
//
//  1. Block requests to the master from all but the admin mount. From here on, no fsync returns.
//  2. Create the snapshots.
//  3. Reset every connection to a chunkserver. Each client must then ask the master before it writes again, which
//     gives it a private copy of the chunk.
//  4. Unblock the requests.
//
// The snapshots are crash-consistent: they hold the state of all volumes after a power cut of all clients at one
// instant.
func (d *antlerd) quiesce(ctx context.Context, do func() error) error {
	port, err := d.adminPort(ctx)
	if err != nil {
		return fmt.Errorf("quiesce clients: find the admin mount's connection: %w", unavailable(err))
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

		return unavailable(d.server.InterruptChunkAccess(ctx))
	})
}

// adminPort returns the source port of the admin mount's connection to the master.
func (d *antlerd) adminPort(ctx context.Context) (uint16, error) {
	mount, err := resources.Spec[*resources.ContainerStatus](ctx, d.state, moosefs.AdminMountContainer)
	if err != nil {
		return 0, err
	}

	if mount == nil || !mount.Running {
		return 0, fmt.Errorf("%s is not running", moosefs.AdminMountContainer)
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
