package moosefs

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/resources"
)

// detectFailover returns a description of the signal that indicates a new master, or "" if there is none. It also
// returns the time since which a connection must have been silent to count as stale.
func (c *Reconnector) sign(ctx context.Context, r controller.Reader, local *resources.AddressStatusSpec, moved bool) (time.Time, string, error) {
	now := time.Now()

	err := c.noteEpoch(ctx, r, now)
	if err != nil {
		return now, "", err
	}

	since, text := now.Add(-freshly), "floating address moved"

	if !moved {
		since, text, err = c.silentSign(ctx, r, local, since)
		if err != nil || text == "" {
			return now, "", err
		}
	}

	// This signal belongs to the same failover as the last one.
	if c.looked.After(c.began) && now.Sub(c.looked) < settling {
		since = c.looked
	}

	// The signals of one failover arrive close together, so this one belongs to the next failover.
	if c.answered && now.Sub(c.looked) >= settling {
		c.signed, c.told = true, false
	}

	c.looked, c.answered = now, true

	return since, text, nil
}

// resourceSignal looks for the second and third signal, which come from resources instead of the neighbor table.
func (c *Reconnector) silentSign(
	ctx context.Context, r controller.Reader, local *resources.AddressStatusSpec, since time.Time,
) (time.Time, string, error) {
	if local != nil && c.epoch > 0 && local.Announced && local.Epoch > c.held {
		c.held = local.Epoch

		return since, "floating address moved to this node", nil
	}

	text, err := c.report(ctx, r)
	if c.began.Before(since) {
		since = c.began
	}

	return since, text, err
}

// observeEpoch tracks the current epoch. Epochs seen within settleTime of the first one are history.
func (c *Reconnector) noteEpoch(ctx context.Context, r controller.Reader, now time.Time) error {
	record, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil || record == nil || record.Epoch <= c.epoch {
		return err
	}

	if c.epoch == 0 {
		c.heard = now
	}

	past := now.Sub(c.heard) < settling

	// If the signal came before the epoch, however long before, everything is already connected to the new master.
	c.answered, c.signed = c.signed || past, false
	c.told, c.fresh = c.answered, !c.answered
	c.epoch, c.began = record.Epoch, now

	if past {
		c.held = c.epoch
	}

	return nil
}

// reportSignal looks for the third signal: a node reports that its master answers in the current epoch.
func (c *Reconnector) report(ctx context.Context, r controller.Reader) (string, error) {
	// After another signal, the report adds no information.
	if c.epoch == 0 || c.answered {
		return "", nil
	}

	reports, err := safe.ReaderListAll[*resources.NodeReport](ctx, r)
	if err != nil {
		return "", fmt.Errorf("list node reports: %w", err)
	}

	for report := range reports.All() {
		master := report.TypedSpec().Report.Master
		if !master.Answering || master.Epoch != c.epoch {
			continue
		}

		return "node " + report.Metadata().ID() + " is active", nil
	}

	return "", nil
}

// addressMoved reports whether the floating address has moved to another host. While the address is local, the kernel
// may still report the previous holder. That entry is ignored and flushed, so that the kernel does not use it later.
func (c *Reconnector) moved(floating netip.Addr, machine string, isHere bool, logger *zap.Logger) bool {
	if isHere && c.machine != here {
		c.machine = here

		err := c.Neighbours.Forget(floating)
		if err != nil {
			logger.Warn("failed to flush the neighbor entry of the floating address", zap.Error(err))
		}
	}

	if isHere || machine == "" {
		return false
	}

	before := c.machine
	c.machine = machine

	return before != "" && before != machine
}
