package drbd

import (
	"context"
	"errors"

	"antler/api/resources"
)

// Fencing on DRBD 9.
//
// antlerd uses DRBD 9's quorum option instead of the fence-peer handler, which would have to be a program of the host.
// `quorum 2` is an absolute number, so it applies whatever DRBD knows about the peer: a replica that has lost its peer
// suspends I/O and cannot be promoted. antlerd sets the option to off (AllowAlone) only after the Raft quorum has
// recorded that the peer is outdated. It sets the option back to 2 before it checks whether the peer has caught up
// (PeerUpToDate), and before every promotion (RequireBoth). So while the Raft quorum considers the peer to hold every
// write, no write can complete without the peer.
//
// The quorum option alone counts a connected peer whatever the state of its disk. The configuration therefore also sets
// `quorum-minimum-redundancy 2`, which counts only up-to-date disks, and has no effect while the option is off.

// splitBrainRefusals is the number of refused connections after which a split brain is assumed on DRBD 9. Its events
// do not name one: the split-brain helper is disabled on Talos, and a side without quorum does not detect one at all,
// because it agrees to be overwritten while its peer refuses (drbd_sync_handshake in drbd_receiver.c).
const splitBrainRefusals = 3

// Values of DRBD 9's quorum option.
const (
	quorumBoth = "2"
	quorumOff  = "off"
)

// setQuorum sets how many replicas DRBD 9 needs in order to write.
func (d Driver) setQuorum(ctx context.Context, quorum string) error {
	return d.drbdsetup(ctx, "resource-options", ResourceName, "--quorum="+quorum)
}

// RequireBoth makes DRBD 9 require both replicas. It is called before every promotion, so that whatever the option was
// before, the new primary writes alone only after the Raft quorum has outdated the peer. It does nothing on DRBD 8.4
// or without a peer.
func (d Driver) RequireBoth(ctx context.Context, spec resources.ReplicaSpecSpec) error {
	if !d.IsDRBD9() || spec.Peer == "" {
		return nil
	}

	return d.setQuorum(ctx, quorumBoth)
}

// ErrPeerReconnected means that the peer has reconnected, so the quorum's record that it is outdated may be stale.
var ErrPeerReconnected = errors.New("the peer reconnected meanwhile: the quorum must be asked again")

// FenceToken returns the token for AllowAlone. Call it before asking the quorum to outdate the peer.
func (d Driver) FenceToken() uint64 {
	d.Module.mu.Lock()
	defer d.Module.mu.Unlock()

	return d.Module.peerChecks
}

// AllowAlone lets DRBD 9 write without its peer, which resumes suspended I/O. The Raft quorum must have recorded the
// peer as outdated after the token was taken. If PeerUpToDate has run since then, the quorum may consider the peer up
// to date again, so AllowAlone changes nothing and returns ErrPeerReconnected.
func (d Driver) AllowAlone(ctx context.Context, token uint64) error {
	d.Module.mu.Lock()
	defer d.Module.mu.Unlock()

	if d.Module.peerChecks != token {
		return ErrPeerReconnected
	}

	return d.setQuorum(ctx, quorumOff)
}

// ForceSecondary demotes DRBD 9 and fails all suspended and future I/O.
func (d Driver) ForceSecondary(ctx context.Context) error {
	return d.drbdsetup(ctx, "secondary", ResourceName, "--force")
}

// peerUpToDate9 first makes DRBD require both replicas, and then checks whether they are connected and up to date. If
// the peer is lost in between, I/O is suspended.
func (d Driver) peerUpToDate9(ctx context.Context) (bool, error) {
	d.Module.mu.Lock()
	defer d.Module.mu.Unlock()

	d.Module.peerChecks++

	err := d.setQuorum(ctx, quorumBoth)
	if err != nil {
		return false, err
	}

	output, err := d.Runner.Run(ctx, "drbdsetup", "status", "--json", ResourceName)
	if err != nil {
		return false, err
	}

	k, err := parseStatus(output)

	return err == nil && k.Connection == Connected && k.Disk == resources.DiskUpToDate && k.PeerDisk == resources.DiskUpToDate && k.Suspended == "", err
}
