package replication

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"antler/api/resources"
	"antler/services/host/command"
)

// goOnPatience is how long goOn waits for the kernel to tell its state, which takes a tenth of that on emulated
// processors, and for ever where a command hangs.
const goOnPatience = 2 * time.Second

// goOn ends a freeze of DRBD 8.4 for want of the peer, if there is one, once outdate has had the quorum record that
// the peer is outdated. When it returns no error the handler may say yes.
//
// That would end the freeze as well. But the kernel (w_after_conn_state_ch in drbd_state.c) then writes down that a new
// generation of the data begins, and
//
//   - does so where it must not wait for a disk: if it is preemptible, a node may die of that;
//   - takes a peer that comes back meanwhile for the same as this side, and copies nothing;
//   - begins a second one if somebody else is at the same. Nobody knows any more then that the peer has the one
//     before both, and DRBD finds a split brain, though the peer has written nothing.
//
// So one at a time does it here, with the peer parted from, and leaves nothing to do for the yes. The peer is connected
// to again afterwards: see stepConnect.
//
// left: the yes has to do. A comparison that has just begun waits for the I/O that is frozen, and every other command
// for it.
func (d DRBD) goOn(ctx context.Context, outdate func(context.Context) error) (left bool, err error) {
	err = d.Module.frozen.Acquire(ctx, 1)
	if err != nil {
		return false, err
	}
	defer d.Module.frozen.Release(1)

	patience, cancel := context.WithTimeout(ctx, goOnPatience)
	defer cancel()

	left = d.Module.answered || d.Module.waits.Acquire(patience, 1) != nil
	frozen := false

	if !left {
		defer d.Module.waits.Release(1)

		frozen, left, err = d.tellsFrozen(patience)
		if err != nil {
			return false, err
		}
	}

	if frozen {
		err = d.part(ctx)
		if err != nil {
			return false, fmt.Errorf("part from the peer, to go on without it: %w", err)
		}
	}

	err = outdate(ctx)
	if err != nil {
		return false, err
	}

	d.Module.answered = left

	if !frozen {
		return left, nil
	}

	return false, d.ResumeIO(ctx)
}

// afterYes has what was left to the handler's yes done by goOn again, if that yes is not on its way: underway tells.
func (d DRBD) afterYes(ctx context.Context, underway func() (bool, error)) error {
	err := d.Module.frozen.Acquire(ctx, 1)
	if err != nil {
		return err
	}
	defer d.Module.frozen.Release(1)

	if d.Module.answered {
		d.Module.answered, err = underway()
	}

	return err
}

// thawed: the last freeze is over, and so is what was left to a yes. Who is at a freeze now knows better.
func (m *Module) thawed() {
	if m.frozen.TryAcquire(1) {
		m.answered = false
		m.frozen.Release(1)
	}
}

// tellsFrozen is isFrozen, or hangs: while a command does, the kernel tells nothing.
func (d DRBD) tellsFrozen(ctx context.Context) (frozen, hangs bool, err error) {
	type answer struct {
		frozen bool
		err    error
	}

	told := make(chan answer, 1)

	go func() {
		frozen, err := d.isFrozen(ctx)
		told <- answer{frozen, err}
	}()

	select {
	case <-ctx.Done():
		return false, true, nil
	case a := <-told:
		return a.frozen, false, a.err
	}
}

// isFrozen reports whether I/O waits for a word on the peer. With an outdated one the kernel has had a yes, and may be
// writing down a new generation: it ends the freeze.
func (d DRBD) isFrozen(ctx context.Context) (bool, error) {
	output, err := d.Statistics(ctx)
	if err != nil {
		return false, err
	}

	switch k := replay(output); {
	case !k.known || !k.exists:
		return false, fmt.Errorf("go on without the peer: the kernel doesn't tell of %s", drbdDevice)
	case k.connection == connected:
		return false, errPeerWasBack
	case k.suspended == "", k.peerDisk == diskOutdated:
		return false, nil
	case k.suspended != resources.SuspendedFencing, k.disk != resources.DiskUpToDate:
		return false, fmt.Errorf("this node's replica is %s, and its I/O suspended for %s: it is the peer that shall serve", k.disk, k.suspended)
	}

	return true, nil
}

// part lets go of the peer. It is connected to again afterwards: see stepConnect.
func (a actions) part(ctx context.Context, spec resources.ReplicaSpecSpec) error {
	if a.drbd.nine() {
		return a.drbd.Disconnect(ctx, resourceName, nodeID(spec.Peer, a.drbd.Node, spec.Peer))
	}

	// What is wanted may be another peer than the one that is in force.
	err := a.drbd.part(ctx)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	wanted, err := a.drbd.renderConfig(spec, a.timing)
	if err != nil {
		return err
	}

	return a.drbd.partBy(ctx, wanted)
}

// part lets go of the peer that is in force by the configuration, if it hasn't yet.
func (d DRBD) part(ctx context.Context) error {
	content, err := os.ReadFile(d.Config)
	if err != nil {
		return fmt.Errorf("look who the peer is: %w", err)
	}

	err = d.partBy(ctx, string(content))

	var failed *command.Error
	if errors.As(err, &failed) && strings.Contains(failed.Output, "unknown connection") {
		return nil
	}

	return err
}

// partBy lets go of the peer that the configuration names.
func (d DRBD) partBy(ctx context.Context, configuration string) error {
	sides := endpointsIn(configuration)
	if len(sides) != 2 {
		return fmt.Errorf("part from the peer: %s names %d sides", d.Config, len(sides))
	}

	return d.Disconnect(ctx, sides[0], sides[1])
}
