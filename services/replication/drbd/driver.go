package drbd

import (
	"context"
	"errors"
	"strings"

	"antler/api/resources"
	"antler/services/host/command"
)

// Antler has one DRBD resource with one volume.
const (
	ResourceName = "meta"
	minor        = "0"
	DevicePath   = "/dev/drbd0"
)

// ConfigPath is the path of the generated configuration. Operators can use it too:
//
//	drbdadm -c /run/antler/drbd/meta.res status
const ConfigPath = "/run/antler/drbd/meta.res"

// Reasons for which the kernel refuses a state change, from drbd_strings.c. drbdsetup 8.4 exits with 11 for all of
// them, and prints the kernel's code in parentheses.
const (
	RefusedTwoPrimaries = "(-1)"  // Multiple primaries not allowed by config
	RefusedNoData       = "(-2)"  // Need access to UpToDate data
	RefusedNotOutdated  = "(-7)"  // Refusing to be Primary while peer is not outdated
	RefusedHeldOpen     = "(-12)" // Device is held open by someone
	RefusedNoQuorum     = "(-25)" // No quorum (DRBD 9)
)

// IsRefused reports whether err is the kernel's refusal of a state change for the given reason.
func IsRefused(err error, reason string) bool {
	var failed *command.Error

	return errors.As(err, &failed) && strings.Contains(failed.Output, "State change failed: "+reason)
}

// Driver controls the resource "meta". State changes, which a failover waits for, go directly to the kernel through
// drbdsetup. Commands that need the configuration go through drbdadm.
type Driver struct {
	Runner command.Runner
	// Config is the path of the configuration. Node is this node's name in it, which need not be the host name.
	Config, Node string
	// Module is the kernel module. All Drivers on a node must share it.
	Module *Module
}

func (d Driver) drbdadm(ctx context.Context, args ...string) error {
	command := append([]string{"env", "__DRBD_NODE__=" + d.Node, "drbdadm", "-c", d.Config}, args...)
	_, err := d.Runner.Run(ctx, command...)

	return err
}

func (d Driver) drbdsetup(ctx context.Context, args ...string) error {
	_, err := d.Runner.Run(ctx, append([]string{"drbdsetup"}, args...)...)

	return err
}

// CreateMetadata writes DRBD's internal metadata to the backing device. It overwrites existing data without asking.
func (d Driver) CreateMetadata(ctx context.Context) error {
	return d.drbdadm(ctx, "create-md", "--force", ResourceName)
}

// Adjust applies the configuration file to the kernel. It creates the resource, attaches and connects, as needed.
// noPeer is true in a single-node cluster.
func (d Driver) Adjust(ctx context.Context, noPeer bool) error {
	err := d.runDraining(ctx, func() error { return d.drbdadm(ctx, "adjust", ResourceName) })

	// Without a peer, drbdadm configures everything except the network, and reports that as an error.
	var failed *command.Error
	if noPeer && errors.As(err, &failed) && strings.Contains(failed.Output, "without knowing my peer") {
		return nil
	}

	return err
}

// Connect reconnects to the peer. It discards nothing: on a split brain, DRBD refuses and returns to StandAlone.
func (d Driver) Connect(ctx context.Context) error { return d.drbdadm(ctx, "connect", ResourceName) }

// ConnectDiscarding reconnects to the peer. On a split brain, this replica loses its changes since the split and
// becomes the target of a resync.
func (d Driver) ConnectDiscarding(ctx context.Context) error {
	return d.drbdadm(ctx, "connect", "--discard-my-data", ResourceName)
}

// ClearBitmap skips the initial resync of two connected, newly created replicas. DRBD assumes that they are identical.
func (d Driver) ClearBitmap(ctx context.Context) error {
	return d.drbdsetup(ctx, "new-current-uuid", minor, "--clear-bitmap")
}

// Primary promotes the replica. It may run the fence-peer handler and wait for it.
func (d Driver) Primary(ctx context.Context) error { return d.drbdsetup(ctx, "primary", d.target()) }

// ForcePrimary promotes the replica and declares its data up to date.
func (d Driver) ForcePrimary(ctx context.Context) error {
	return d.drbdsetup(ctx, "primary", d.target(), "--force")
}

// Secondary demotes the replica.
func (d Driver) Secondary(ctx context.Context) error {
	return d.drbdsetup(ctx, "secondary", d.target())
}

// ForceDetach detaches the backing device without waiting for its I/O.
func (d Driver) ForceDetach(ctx context.Context) error {
	return d.drbdsetup(ctx, "detach", minor, "--force")
}

// Verify starts an online verify of the whole device, which runs in the background. DRBD marks differing blocks as out
// of sync, and resyncs them only after a reconnect. The verify starts at the first block, because by default DRBD
// continues where an interrupted verify stopped, even if that was before a power cut.
func (d Driver) Verify(ctx context.Context) error {
	output, err := d.statistics(ctx)
	if err == nil {
		err = d.setRate(ctx, verifyRate(ParseEvents(output).Size))
	}

	if err != nil {
		return err
	}

	return d.runDraining(ctx, func() error { return d.drbdsetup(ctx, "verify", minor, "--start=0") })
}

// setRate sets the rate of resync and online verify.
func (d Driver) setRate(ctx context.Context, rate string) error {
	return d.runDraining(ctx, func() error { return d.drbdsetup(ctx, "disk-options", minor, "--resync-rate="+rate) })
}

// runDraining runs a command that waits for in-flight I/O and blocks all other DRBD commands meanwhile. See
// FencePeerAndResume.
func (d Driver) runDraining(ctx context.Context, command func() error) error {
	err := d.Module.drainLock.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer d.Module.drainLock.Release(1)

	return command()
}

// ResumeIO resumes suspended I/O.
func (d Driver) ResumeIO(ctx context.Context) error { return d.drbdsetup(ctx, "resume-io", minor) }

// Down removes the resource from the kernel. The data on the disk is kept.
func (d Driver) Down(ctx context.Context) error { return d.drbdsetup(ctx, "down", ResourceName) }

// statistics returns the current state and its counters as events2 lines.
func (d Driver) statistics(ctx context.Context) (string, error) {
	return d.Runner.Run(ctx, "drbdsetup", "events2", "--now", "--statistics", ResourceName)
}

// followEvents calls line for each events2 line: first the complete state, then every change.
func (d Driver) followEvents(ctx context.Context, line func(string)) error {
	// Omit the resource name, so that the command also works before the resource exists.
	return d.Runner.Follow(ctx, line, "drbdsetup", "events2")
}

// PeerUpToDate queries the kernel, not the cached state, for whether the replicas are connected and both up to date.
// On DRBD 9 it first requires both replicas for writes.
func (d Driver) PeerUpToDate(ctx context.Context) (bool, error) {
	if d.IsDRBD9() {
		return d.peerUpToDate9(ctx)
	}

	lines, err := d.statistics(ctx)
	if err != nil {
		return false, err
	}

	k := ParseEvents(lines)

	return k.Connection == Connected && k.Disk == resources.DiskUpToDate && k.PeerDisk == resources.DiskUpToDate, nil
}

// Measure returns the current state with its statistics. On DRBD 8.4 it first restores the resync rate, so that a
// resync does not run at the low rate of an interrupted online verify.
func (d Driver) Measure(ctx context.Context) (State, error) {
	if !d.IsDRBD9() {
		err := d.setRate(ctx, resyncRate)
		if err != nil {
			return State{}, err
		}
	}

	output, err := d.statistics(ctx)
	if err != nil {
		return State{}, err
	}

	return ParseEvents(output), nil
}

// target returns the argument of "drbdsetup primary" and "drbdsetup secondary".
func (d Driver) target() string {
	if d.IsDRBD9() {
		return ResourceName
	}

	return minor
}
