package metadata

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"antler/api/config"
	"antler/api/constants"
	"antler/api/events"
	"antler/api/resources"
	"antler/services/mfs/files"
	"antler/services/mfs/follower"
)

// Follower is implemented by follower.Keeper.
type Follower interface {
	// Follow keeps a follower of the active master in the background, until Promote or Close.
	Follow(ctx context.Context, master follower.Master)
	// Promote lets the next start serve from the follower, or returns why that start will be a cold start.
	Promote(dir string, stored files.Stored) (follower.Promotion, error)
	// Close discards the follower.
	Close()
}

// standbyEnv makes the spare an mfsmaster that can hold a follower. Without followers, the spare is only a shell.
func standbyEnv(cluster config.Cluster) []string {
	if cluster.Metadata.DisableFollowers {
		return nil
	}

	return []string{follower.StandbyEnv(constants.StandbyDir)}
}

// MakeStandbyDir creates the standby's directory. Only mfsmaster and root have access, because it accepts changes for
// the follower.
func MakeStandbyDir() error {
	const dir = constants.StandbyDir

	err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o700), os.Chown(dir, constants.MFSUser, constants.MFSUser))
	if err != nil {
		return fmt.Errorf("create the directory of the standby mfsmaster: %w", err)
	}

	return nil
}

// follow keeps a follower of the master at the floating address.
func (m *master) follow(ctx context.Context) error {
	if m.config.Cluster.Metadata.DisableFollowers {
		return nil
	}

	floating, err := config.FloatingIPv4(m.config.Cluster)
	if err != nil {
		return err
	}

	m.Follower.Follow(ctx, follower.Master{
		Clients:     netip.AddrPortFrom(floating, constants.MasterClientPort).String(),
		Metaloggers: netip.AddrPortFrom(floating, constants.MasterMetaloggerPort).String(),
	})

	return nil
}

// promoteFollower is the last step before a start. The start itself is the same with and without a follower.
func (m *master) promoteFollower(stored files.Stored) {
	if m.config.Cluster.Metadata.DisableFollowers {
		return
	}

	promotion, err := m.Follower.Promote(DataPath, stored)

	switch {
	case err == nil:
		m.emit(events.MetadataPromoted, "promoted the follower at metadata version %d, with %d changes from the replica", promotion.Version, promotion.Tail)
	// The active node has no follower, so a restart in place needs no explanation.
	case m.status.Phase != resources.MasterPhaseRestarting:
		m.emit(events.MetadataColdStart, "mfsmaster loads the metadata from the replica: %v", err)
	}
}

// replace kills a master that has failed, and either restarts it in place or fails over, whichever is faster.
func (m *master) replace(ctx context.Context, reason string) (time.Duration, error) {
	peer, upToDate := m.Peer()
	if m.status.Phase != resources.MasterPhaseServing || !upToDate || !m.failoverIsFaster(peer) {
		return m.restart(ctx, reason)
	}

	return m.abandon(ctx, fmt.Errorf("%s: failing over to the other node's follower, because a restart would load the metadata for about %s",
		reason, peer.Report.Follower.LoadTime))
}

// failoverIsFaster reports whether the peer can take over now, and would serve sooner than a restart here. A restart
// would also have to wait for a spare that is being created.
func (m *master) failoverIsFaster(peer resources.NodeReportSpec) bool {
	return hasReadyFollower(peer) && (peer.Report.Follower.LoadTime >= m.HandoverTime || m.container.Busy)
}

// hasReadyFollower reports whether the peer could take over now, without loading the metadata.
func hasReadyFollower(peer resources.NodeReportSpec) bool {
	report := peer.Report

	return peer.Alive && !report.Leaving && report.AddressError == "" && report.Follower.Phase == resources.FollowerPhaseReady &&
		report.Replica.Connection == resources.ConnectionConnected && report.Replica.Disk == resources.DiskUpToDate
}
