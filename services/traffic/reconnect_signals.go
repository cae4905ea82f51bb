package traffic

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
func (c *Reconnector) detectFailover(ctx context.Context, r controller.Reader, local *resources.AddressStatusSpec, moved bool) (time.Time, string, error) {
	now := time.Now()

	err := c.observeEpoch(ctx, r, now)
	if err != nil {
		return now, "", err
	}

	since, text := now.Add(-minSilence), "floating address moved"

	if !moved {
		since, text, err = c.resourceSignal(ctx, r, local, since)
		if err != nil || text == "" {
			return now, "", err
		}
	}

	// This signal belongs to the same failover as the last one.
	if c.lastSignal.After(c.epochSeen) && now.Sub(c.lastSignal) < settleTime {
		since = c.lastSignal
	}

	// The signals of one failover arrive close together, so this one belongs to the next failover.
	if c.signaled && now.Sub(c.lastSignal) >= settleTime {
		c.signaledEarly, c.storageAborted = true, false
	}

	c.lastSignal, c.signaled = now, true

	return since, text, nil
}

// resourceSignal looks for the second and third signal, which come from resources instead of the neighbor table.
func (c *Reconnector) resourceSignal(
	ctx context.Context, r controller.Reader, local *resources.AddressStatusSpec, since time.Time,
) (time.Time, string, error) {
	if local != nil && c.epoch > 0 && local.Announced && local.Epoch > c.localEpoch {
		c.localEpoch = local.Epoch

		return since, "floating address moved to this node", nil
	}

	text, err := c.reportSignal(ctx, r)
	if c.epochSeen.Before(since) {
		since = c.epochSeen
	}

	return since, text, err
}

// observeEpoch tracks the current epoch. Epochs seen within settleTime of the first one are history.
func (c *Reconnector) observeEpoch(ctx context.Context, r controller.Reader, now time.Time) error {
	record, err := resources.Spec[*resources.AuthorityStatus](ctx, r, resources.AuthorityStatusID)
	if err != nil || record == nil || record.Epoch <= c.epoch {
		return err
	}

	if c.epoch == 0 {
		c.firstEpochSeen = now
	}

	past := now.Sub(c.firstEpochSeen) < settleTime

	// If the signal came before the epoch, however long before, everything is already connected to the new master.
	c.signaled, c.signaledEarly = c.signaledEarly || past, false
	c.storageAborted, c.epochIsNew = c.signaled, !c.signaled
	c.epoch, c.epochSeen = record.Epoch, now

	if past {
		c.localEpoch = c.epoch
	}

	return nil
}

// reportSignal looks for the third signal: a node reports that its master answers in the current epoch.
func (c *Reconnector) reportSignal(ctx context.Context, r controller.Reader) (string, error) {
	// After another signal, the report adds no information.
	if c.epoch == 0 || c.signaled {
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
func (c *Reconnector) addressMoved(floating netip.Addr, mac string, isLocal bool, logger *zap.Logger) bool {
	if isLocal && c.ownerMAC != localMAC {
		c.ownerMAC = localMAC

		err := c.Neighbors.Flush(floating)
		if err != nil {
			logger.Warn("failed to flush the neighbor entry of the floating address", zap.Error(err))
		}
	}

	if isLocal || mac == "" {
		return false
	}

	before := c.ownerMAC
	c.ownerMAC = mac

	return before != "" && before != mac
}
