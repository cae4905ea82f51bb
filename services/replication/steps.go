package replication

import (
	"context"
	"fmt"
	"os"
	"time"

	"antler/api/resources"
	"antler/services/host/wait"
	"antler/services/replication/drbd"
	"antler/services/timing"
)

// Saver exports the metadata of an unmounted replica before its changes are discarded.
type Saver interface {
	// SaveAside returns nil only when all of the replica's metadata is saved elsewhere. It does not modify the
	// replica.
	SaveAside(ctx context.Context) error
}

// commandTimeout limits a step, in case a command hangs in the kernel. See runStep for the exceptions.
const commandTimeout = 20 * time.Second

// saveTimeout limits stepDiscard, which reads the whole replica.
const saveTimeout = 15 * time.Minute

// executor runs steps. It has no mutable state.
type executor struct {
	drbd      drbd.Driver
	inspector inspector
	// abortFlag is set from before an abort detaches the disk until the disk is reattached.
	abortFlag flagFile
	// verifiedFlag is set if the local replica is verified. See verify.go.
	verifiedFlag  flagFile
	fencer        Fencer
	saver         Saver
	timing        timing.Timing
	helperRunning func() (bool, error)
}

// outcome is the result of a step.
type outcome struct {
	step step
	spec resources.ReplicaSpecSpec
	err  error
	// inspection is the result of stepInspect. measured is the state that stepMeasure or stepVerifyResult read.
	inspection inspection
	measured   drbd.State
	// disconnected is true if stepVerifyResult has tried to disconnect the peer.
	disconnected bool
}

// runStep runs one step under its timeout; stepCreate has none. latest returns the kernel's latest state.
func (e executor) runStep(ctx context.Context, s step, spec resources.ReplicaSpecSpec, latest func() drbd.State) outcome {
	out := outcome{step: s, spec: spec}

	timeout := commandTimeout

	switch s {
	case stepPromote:
		timeout = e.timing.PromoteDeadline
	case stepDiscard:
		timeout = saveTimeout
	}

	if s != stepCreate {
		var cancel context.CancelFunc

		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}

	switch s {
	case stepInspect:
		out.inspection, out.err = e.inspector.inspect(ctx, spec.Device, spec.ConsentID)
	case stepCreate:
		out.err = e.create(ctx, spec)
	case stepUp:
		out.err = e.up(ctx, spec)
	case stepAbortIO:
		out.err = e.abortIO(ctx, spec, latest)
	case stepDemote:
		out.err = e.drbd.Secondary(ctx)
	case stepReattach:
		out.err = e.reattach(ctx, spec, latest)
	case stepRetire:
		out.err = e.retire(ctx)
	case stepSkipInitialSync:
		out.err = e.skipInitialSync(ctx, latest)
	case stepForcePrimary:
		out.err = e.forcePrimary(ctx, spec, latest)
	case stepPromote:
		out.err = e.promote(ctx, spec, latest)
	case stepFencePeer:
		out.err = e.fencePeer(ctx, spec, latest)
	case stepConnect:
		out.err = e.drbd.Connect(ctx)
	case stepRequireBoth:
		out.err = e.drbd.RequireBoth(ctx, spec)
	case stepDiscard:
		out.err = e.discard(ctx)
	case stepMeasure:
		out.measured, out.err = e.drbd.Measure(ctx)
	case stepVerify:
		out.err = e.drbd.Verify(ctx)
	case stepVerifyResult:
		out.measured, out.disconnected, out.err = e.readVerifyResult(ctx, spec)
	}

	return out
}

// create creates a replica on a blank device. Each stage is idempotent, and starts only after the record needed to
// recognize it after a crash is on disk.
func (e executor) create(ctx context.Context, spec resources.ReplicaSpecSpec) error {
	// The last inspection may be several seconds old.
	found, err := e.inspector.inspect(ctx, spec.Device, spec.ConsentID)
	if err != nil {
		return err
	}

	if found.phase != resources.ReplicaPhaseBlank {
		return fmt.Errorf("%s is no longer blank: %s", spec.Device, found.problem)
	}

	record := marker{ConsentID: spec.ConsentID, Device: spec.Device}

	// From here on, the device's content belongs to this node.
	err = e.inspector.marker.write(record)
	if err != nil {
		return err
	}

	// The inspection checked only the signatures and both ends. New replicas skip the initial resync, so they must be
	// zeroed to be identical. A replacement needs no zeroing, because it gets a full resync from its peer.
	if !spec.Formatted {
		err = e.inspector.device.Zero(ctx, spec.Device)
		if err != nil {
			return fmt.Errorf("zero %s: %w", spec.Device, err)
		}
	}

	err = e.configure(e.drbd.Config, spec)
	if err != nil {
		return err
	}

	err = e.drbd.CreateMetadata(ctx)
	if err != nil {
		return err
	}

	return e.inspector.marker.markCreated()
}

// configure writes the configuration that drbdadm reads.
func (e executor) configure(path string, spec resources.ReplicaSpecSpec) error {
	content, err := e.drbd.RenderConfig(spec, e.timing)
	if err != nil {
		return err
	}

	return drbd.WriteConfig(path, content)
}

// up applies the desired configuration. The configuration file always describes the applied configuration, including
// the peer that DRBD connects to, so it is replaced only after the adjust has succeeded.
func (e executor) up(ctx context.Context, spec resources.ReplicaSpecSpec) error {
	err := e.inspector.marker.markCreated()
	if err != nil {
		return err
	}

	next := e.drbd
	next.Config += ".next"

	err = e.configure(next.Config, spec)
	if err != nil {
		return err
	}

	err = next.Adjust(ctx, spec.Peer == "")
	if err != nil {
		return err
	}

	err = os.Rename(next.Config, e.drbd.Config)
	if err != nil {
		return fmt.Errorf("save the applied DRBD configuration: %w", err)
	}

	return e.abortFlag.clear()
}

// retire removes the resource from the kernel. The data stays on the disk, but is never attached again: see ConsentFor
// in services/authority.
func (e executor) retire(ctx context.Context) error {
	err := e.awaitHelpers(ctx)
	if err == nil {
		err = e.drbd.Down(ctx)
	}

	if err != nil {
		return err
	}

	return e.abortFlag.clear()
}

// skipInitialSync declares two new replicas identical and then disconnects them. A state message (Inconsistent) that
// the peer sent before it learned of this may still be in flight. This node would believe it and replicate no writes,
// while the peer considers itself up to date. A new connection carries no stale messages.
//
// It returns only after the kernel has reported the disconnect, because the state before that looks like two ready
// replicas.
func (e executor) skipInitialSync(ctx context.Context, latest func() drbd.State) error {
	err := e.drbd.ClearBitmap(ctx)
	if err != nil {
		return err
	}

	err = e.drbd.Disconnect(ctx)
	if err != nil {
		return err
	}

	for !latest().IsStandAlone() {
		if err := wait.Sleep(ctx, statePoll); err != nil {
			return fmt.Errorf("wait for the peer to disconnect before reconnecting: %w", err)
		}
	}

	return nil
}

// statePoll is the interval for checking whether the peer has disconnected, or has left the primary role.
const statePoll = 10 * time.Millisecond

// discard resolves a split brain by discarding this replica's changes. The metadata is saved first, and DRBD discards
// nothing until it has connected to the peer.
func (e executor) discard(ctx context.Context) error {
	err := e.saver.SaveAside(ctx)
	if err != nil {
		return fmt.Errorf("%w: nothing was discarded: if this replica's metadata is not needed, replace its disk with a blank one", err)
	}

	return e.drbd.ConnectDiscarding(ctx)
}
