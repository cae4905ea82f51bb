package replication

import (
	"context"
	"fmt"
	"time"

	"antler/api/resources"
	"antler/services/host/wait"
	"antler/services/replication/drbd"
)

// promoteRetry is the delay between attempts to promote.
const promoteRetry = 100 * time.Millisecond

// promote retries the promotion until ctx is done. The quorum has granted the epoch to this node, so a peer that still
// appears to be primary is dead, hung or stepping down. DRBD detects a dead peer itself; in the other cases promote
// disconnects the peer.
func (e executor) promote(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	err := e.drbd.RequireBoth(ctx, spec)
	if err != nil {
		return err
	}

	e.awaitPeerDemotion(ctx, spec, latest)

	peerTimeout := time.NewTimer(e.timing.ReplicaPingInterval + e.timing.ReplicaPingTimeout)
	defer peerTimeout.Stop()

	disconnect := false

	var lastErr error

	for {
		err := e.drbd.Primary(ctx)
		if err == nil {
			return nil
		}

		if drbd.IsRefused(err, drbd.RefusedTwoPrimaries) && disconnect {
			disconnect = false

			err = e.drbd.DisconnectPeer(ctx, spec, e.timing)
			if err == nil {
				continue
			}
		}

		if e.drbd.IsDRBD9() && (drbd.IsRefused(err, drbd.RefusedNoQuorum) || drbd.IsRefused(err, drbd.RefusedNoData)) {
			err = e.promoteAlone(ctx, spec, latest, err)
		}

		if err == nil {
			return nil
		}

		// The last attempt is killed at the deadline, so keep the kernel's reason from the attempt before it.
		if lastErr == nil || ctx.Err() == nil {
			lastErr = err
		}

		select {
		case <-ctx.Done():
			return explainRefusal(lastErr)
		case <-peerTimeout.C:
			disconnect = true
		case <-time.After(promoteRetry):
		}
	}
}

// promoteAlone promotes DRBD 9 without its peer, after the quorum has outdated the peer. It returns refusal if that is
// not possible.
//
// If the primary disappeared without notice, DRBD considers the remaining replica only Consistent, and the promotion
// must be forced. That is safe because the quorum granted the epoch to this replica for holding every acknowledged
// write. A replica that DRBD knows to be behind is never forced.
func (e executor) promoteAlone(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State, refusal error) error {
	before := latest()
	if before.Connection == drbd.Connected || before.Disk != resources.DiskUpToDate && before.Disk != drbd.DiskConsistent {
		return refusal
	}

	token := e.drbd.FenceToken()

	err := e.fencer.Outdate(ctx, spec.Peer)
	if err != nil {
		return fmt.Errorf("outdate %s: %w", spec.Peer, err)
	}

	// As in fencePeer9: a peer that has reconnected meanwhile may no longer be outdated.
	if latest().Connects != before.Connects {
		return refusal
	}

	err = e.drbd.AllowAlone(ctx, token)
	if err != nil {
		return err
	}

	err = e.drbd.Primary(ctx)
	if drbd.IsRefused(err, drbd.RefusedNoData) && latest().Disk == drbd.DiskConsistent {
		return e.drbd.ForcePrimary(ctx)
	}

	return err
}

// awaitPeerDemotion gives a peer that stepped down cleanly half of the promotion deadline to unmount and demote,
// because disconnecting it would cost a resync. It does not wait for any other peer.
func (e executor) awaitPeerDemotion(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) {
	ctx, cancel := context.WithTimeout(ctx, e.timing.PromoteDeadline/2)
	defer cancel()

	for spec.PeerYields && latest().Connection == drbd.Connected && latest().PeerRole == resources.RolePrimary {
		if wait.Sleep(ctx, statePoll) != nil {
			return
		}
	}
}

// explainRefusal adds the cause and the operator's next step to a refusal by the kernel.
func explainRefusal(err error) error {
	switch {
	case drbd.IsRefused(err, drbd.RefusedTwoPrimaries):
		return fmt.Errorf("%w: the peer is still primary: stop it", err)
	case drbd.IsRefused(err, drbd.RefusedNoData):
		return fmt.Errorf("%w: this replica is not up to date: bring the other one back, or wait for the resync to finish", err)
	case drbd.IsRefused(err, drbd.RefusedNotOutdated):
		return fmt.Errorf("%w: the quorum did not record that the peer is outdated: wait for a second voter", err)
	case drbd.IsRefused(err, drbd.RefusedNoQuorum):
		return fmt.Errorf("%w: the peer is unreachable, and the quorum did not record that it is outdated: wait for a second voter", err)
	case drbd.IsRefused(err, drbd.RefusedHeldOpen):
		return fmt.Errorf("%w: %s is mounted or open in another process", err, drbd.DevicePath)
	}

	return err
}
