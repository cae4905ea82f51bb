package node

import (
	"context"
	"fmt"
	"time"

	"github.com/cosi-project/runtime/pkg/controller"
	"github.com/cosi-project/runtime/pkg/safe"
	"go.uber.org/zap"

	"antler/api/events"
	"antler/api/resources"
)

// FenceController implements self-fencing, the last line of defense. It feeds the watchdog while antlerd is alive. It
// resets the node if the lease is lost and mfsmaster cannot be stopped in time, or if the node's guard expires because
// the quorum is unreachable.
//
// It trusts no other controller: it queries the authority and inspects the process directly. If the authority blocks,
// the watchdog is not fed.
type FenceController struct {
	// MayRunUntil returns the end of the pause that follows the lease, or the zero time if there is no lease.
	MayRunUntil func() time.Time
	// Master is the name of mfsmaster's container.
	Master string
	// GuardedUntil returns the time at which the node must self-fence unless it reaches the quorum first. It returns
	// false if the node has no guard.
	GuardedUntil func() (time.Time, bool)
	// Deadline is the time from the loss of the lease until the reset. Its last part, EventDelay, lets the fence event
	// reach the journal and the console.
	Deadline, EventDelay time.Duration
	// Feed feeds the watchdog, if there is one.
	Feed func() error
	// FeedInterval must be a small fraction of the watchdog timeout.
	FeedInterval time.Duration
	// Reset resets the machine.
	Reset func() error
	// Events may be nil.
	Events events.Emitter
	// Now is the monotonic clock.
	Now func() time.Time
	// CanAnswer reports whether the process might still answer a client.
	CanAnswer func(pid int) bool
}

// Name implements controller.Controller.
func (*FenceController) Name() string { return "node.FenceController" }

// Inputs implements controller.Controller.
func (c *FenceController) Inputs() []controller.Input {
	return []controller.Input{
		// Only a trigger, so that a lease lost before its expiry is noticed immediately.
		safe.Input[*resources.AuthorityStatus](controller.InputWeak),
		resources.Input(resources.ContainerStatusType, c.Master),
	}
}

// Outputs implements controller.Controller.
func (*FenceController) Outputs() []controller.Output { return nil }

// Run implements controller.Controller.
func (c *FenceController) Run(ctx context.Context, r controller.Runtime, logger *zap.Logger) error {
	dead := deadman{deadline: c.Deadline - c.EventDelay}

	ticker := time.NewTicker(c.FeedInterval)
	defer ticker.Stop()

	recheck := time.NewTimer(0)
	defer recheck.Stop()

	for {
		due := false

		select {
		case <-ctx.Done():
			return nil
		case <-r.EventCh():
		case <-recheck.C:
		case <-ticker.C:
			due = true
		}

		// Check before feeding, so that the watchdog is not fed if the check or the reset fails.
		left, err := c.enforceGuard(logger)
		if err != nil {
			return err
		}

		pid, err := c.masterPID(ctx, r)
		if err != nil {
			return err
		}

		until := c.MayRunUntil()

		reset, wait := dead.check(c.Now(), until, pid != 0 && c.CanAnswer(pid))
		if reset {
			err = c.Fence(fmt.Sprintf("mfsmaster (process %d) could not be stopped in time", pid), logger)
			if err != nil {
				return err
			}
		}

		if wait = sooner(wait, left); wait > 0 {
			recheck.Reset(wait)
		}

		if due {
			c.feed(logger)
		}

		r.ResetRestartBackoff()
	}
}

// enforceGuard resets the node if its guard has expired, because its volumes are about to be released to other nodes.
// It returns the time until the guard expires, or 0 if there is no guard.
func (c *FenceController) enforceGuard(logger *zap.Logger) (time.Duration, error) {
	until, guarded := c.GuardedUntil()
	if !guarded {
		return 0, nil
	}

	if left := until.Sub(c.Now()); left > 0 {
		return left, nil
	}

	return 0, c.Fence("the quorum has been unreachable for so long that this node's volumes will be released to other nodes", logger)
}

// sooner returns the shorter of two delays, where 0 means unset.
func sooner(a, b time.Duration) time.Duration {
	if a == 0 || b == 0 {
		return max(a, b)
	}

	return min(a, b)
}

// Fence self-fences the node: it emits an event, waits EventDelay for its delivery, and resets the machine.
func (c *FenceController) Fence(reason string, logger *zap.Logger) error {
	logger.Error("self-fencing: resetting this node", zap.String("reason", reason))

	if c.Events != nil {
		c.Events.Emit(events.NodeFence, 0, reason+": resetting this node")
	}

	<-time.After(c.EventDelay)

	return c.Reset()
}

func (c *FenceController) feed(logger *zap.Logger) {
	err := c.Feed()
	if err != nil {
		logger.Warn("failed to feed the watchdog", zap.Error(err))
	}
}

// masterPID returns the PID of the running mfsmaster, or 0.
func (c *FenceController) masterPID(ctx context.Context, r controller.Reader) (int, error) {
	master, err := resources.Spec[*resources.ContainerStatus](ctx, r, c.Master)
	if err != nil || master == nil {
		return 0, err
	}

	return master.PID, nil
}
