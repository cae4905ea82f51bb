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

// promoteAlone promotes DRBD 9 while its peer is lost or behind, after the quorum has outdated the peer. It returns
// refusal if that is not possible.
//
// If the primary disappeared without notice, DRBD considers the remaining replica only Consistent, and the promotion
// must be forced. That is safe because the quorum granted the epoch to this replica for holding every acknowledged
// write.
func (e executor) promoteAlone(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State, refusal error) error {
	before := latest()
	if before.PeerUpToDate() || before.Disk != resources.DiskUpToDate && !mayForce(spec, before) {
		return refusal
	}

	err := e.allowAlone(ctx, spec, latest, before, refusal)
	if err != nil {
		return err
	}

	err = e.drbd.Primary(ctx)
	if drbd.IsRefused(err, drbd.RefusedNoData) && mayForce(spec, latest()) {
		return e.drbd.ForcePrimary(ctx)
	}

	return err
}

// mayForce reports whether a lone replica's data may be declared up to date. One that DRBD knows to be behind needs an
// operator's decision. DRBD 9 outdates one side of a split brain by itself, and the operator may want to keep that side.
func mayForce(spec resources.ReplicaSpecSpec, k drbd.State) bool {
	return k.Connection != drbd.Connected && (k.Disk == drbd.DiskConsistent || k.Disk == drbd.DiskOutdated && spec.Forced)
}

// forcePrimary makes the first promotion of a blank replica. DRBD 9 refuses even a forced promotion without quorum, so
// a restore first has the peer outdated.
func (e executor) forcePrimary(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State) error {
	err := e.drbd.RequireBoth(ctx, spec)
	if err != nil {
		return err
	}

	err = e.drbd.ForcePrimary(ctx)
	if !drbd.IsRefused(err, drbd.RefusedNoQuorum) {
		return err
	}

	err = e.allowAlone(ctx, spec, latest, latest(), err)
	if err != nil {
		return err
	}

	return e.drbd.ForcePrimary(ctx)
}

// allowAlone makes the quorum outdate the peer, and then lets DRBD 9 write without it. It returns refusal if the peer has
// reconnected since the state before, because the peer may then no longer be outdated.
func (e executor) allowAlone(ctx context.Context, spec resources.ReplicaSpecSpec, latest func() drbd.State, before drbd.State, refusal error) error {
	token := e.drbd.FenceToken()

	err := e.fencer.Outdate(ctx, spec.Peer)
	if err != nil {
		return fmt.Errorf("outdate %s: %w", spec.Peer, err)
	}

	if latest().Connects != before.Connects {
		return refusal
	}

	return e.drbd.AllowAlone(ctx, token)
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
		return fmt.Errorf("%w: this replica is still resyncing, or the quorum did not record that the peer is outdated: wait for the resync, or for a second voter", err)
	case drbd.IsRefused(err, drbd.RefusedHeldOpen):
		return fmt.Errorf("%w: %s is mounted or open in another process", err, drbd.DevicePath)
	}

	return err
}
