package authority

import (
	"context"
	"errors"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
	"antler/services/authority/fsm"
	"antler/services/timing"
)

// HolderCommands proposes the holder's commands. Authority implements it.
type HolderCommands interface {
	Formatted(ctx context.Context) error
	MarkUpToDate(ctx context.Context, peer string, check func(context.Context) (bool, error)) error
	RecordVersion(ctx context.Context, metaVersion, metadataID uint64) error
	Release(ctx context.Context, reason string, failed bool) error
}

// HolderController proposes the holder's commands, one at a time. It records that the file system exists, that the
// peer has finished its resync, and the served metadata version. It releases the epoch once mfsmaster has stopped for
// a switchover, or if the node cannot serve.
type HolderController struct {
	Authority HolderCommands
	// PeerUpToDate queries the kernel for whether the peer is up to date now.
	PeerUpToDate func(context.Context) (bool, error)
	// ChangedSince reports whether a client has changed the metadata since the version. mfsmaster increments the
	// version even when idle, and recording every increment would wear out the voters' SD cards.
	ChangedSince func(since uint64) (bool, error)
	// Lossy is true for the durability mode config.DurabilityLoseSecondsOnPowerCut.
	Lossy  bool
	Timing timing.Timing
	Now    func() time.Time
}

// Name implements controller.Controller.
func (*HolderController) Name() string { return "authority.HolderController" }

// Inputs implements controller.Controller.
func (*HolderController) Inputs() []controller.Input {
	return []controller.Input{
		safe.Input[*resources.AuthorityStatus](controller.InputWeak),
		safe.Input[*resources.ReplicaStatus](controller.InputWeak),
		safe.Input[*resources.MasterStatus](controller.InputWeak),
		safe.Input[*resources.AddressStatus](controller.InputWeak),
	}
}

// Outputs implements controller.Controller.
func (*HolderController) Outputs() []controller.Output { return nil }

// holderRetryInterval is the delay before the retry of a failed command.
const holderRetryInterval = 300 * time.Millisecond

// Run implements controller.Controller.
func (c *HolderController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	var (
		recorded   uint64
		recordedAt time.Time
	)

	timer := time.NewTimer(c.Timing.VersionInterval)
	defer timer.Stop()

	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-timer.C:
		}

		timer.Reset(c.Timing.VersionInterval)

		s, known, err := c.readInputs(ctx, r)
		if err != nil {
			return err
		}

		if !known {
			continue
		}

		s.recorded, s.recordedAt = max(recorded, s.authority.MetaVersion), recordedAt
		action := nextHolderAction(s)

		err = c.perform(ctx, action, s)

		switch {
		case err != nil:
			logger.Warn("holder command failed", zap.Error(err))
			timer.Reset(holderRetryInterval)
		case action == holderRecordVersion:
			recorded, recordedAt = s.master.MetaVersion, s.now
		case action != holderIdle:
			// Another action may be due.
			timer.Reset(time.Millisecond)
		}

		r.ResetRestartBackoff()
	}
}

func (c *HolderController) perform(ctx context.Context, action holderAction, s holderInputs) error {
	ctx, cancel := context.WithTimeout(ctx, 3*c.Timing.ApplyTimeout)
	defer cancel()

	switch action {
	case holderRecordFormatted:
		return c.Authority.Formatted(ctx)
	case holderMarkUpToDate:
		return c.Authority.MarkUpToDate(ctx, s.peer(), c.PeerUpToDate)
	case holderReleaseForSwitchover:
		return c.Authority.Release(ctx, s.switchoverReason(), false)
	case holderReleaseAfterFailure:
		return c.Authority.Release(ctx, s.failure(), true)
	case holderRecordVersion:
		return c.recordVersion(ctx, s)
	case holderIdle:
	}

	return nil
}

// recordVersion records the served metadata version. If the quorum knows of newer or different metadata, this node
// releases the epoch as failed.
func (c *HolderController) recordVersion(ctx context.Context, s holderInputs) error {
	// A frozen replica cannot be read.
	if s.replica.Suspended == "" && s.recorded > 0 {
		changed, err := c.ChangedSince(s.recorded)
		if err == nil && !changed {
			return nil
		}
	}

	err := c.Authority.RecordVersion(ctx, s.master.MetaVersion, s.master.MetadataID)
	if !errors.Is(err, fsm.ErrOldVersion) && !errors.Is(err, fsm.ErrForeignMetadata) {
		return err
	}

	return errors.Join(err, c.Authority.Release(ctx, err.Error(), true))
}

// readInputs reads the input resources. It returns false until all required ones exist.
func (c *HolderController) readInputs(ctx context.Context, r controller.Reader) (holderInputs, bool, error) {
	s := holderInputs{lossy: c.Lossy, interval: c.Timing.VersionInterval, now: c.Now()}

	authority, err := resources.Read[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil || authority == nil {
		return s, false, err
	}

	replica, err := resources.Read[*resources.ReplicaStatus](ctx, r, resources.ReplicaStatusID)
	if err != nil || replica == nil {
		return s, false, err
	}

	master, err := resources.Read[*resources.MasterStatus](ctx, r, resources.MasterStatusID)
	if err != nil || master == nil {
		return s, false, err
	}

	floating, err := resources.Read[*resources.AddressStatus](ctx, r, resources.AddressStatusID)
	if err != nil {
		return s, false, err
	}

	s.authority, s.replica, s.master = *authority.TypedSpec(), *replica.TypedSpec(), *master.TypedSpec()
	s.address = floating != nil && len(floating.TypedSpec().Held) > 0

	return s, true, nil
}
