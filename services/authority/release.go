package authority

import (
	"context"

	"go.uber.org/zap"

	"antler/services/authority/fsm"
)

// retryRelease proposes a release that Release could not commit, until the quorum answers. This node stopped serving
// when it released the epoch, and may be the only node that can serve. But the leader does not grant the next epoch to
// the node that the state still names as the holder.
func (a *Authority) retryRelease(ctx context.Context) error {
	for {
		changed := a.Changed()

		c, pending := a.unrecordedRelease()
		if pending {
			err := a.propose(ctx, c, released(c.Epoch))
			if err != nil && ctx.Err() == nil {
				a.config.Logger.Warn("retry of a release failed", zap.Error(err))
			}

			a.update(func() { a.pendingRelease = fsm.Command{} })

			continue
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// unrecordedRelease returns the pending release, and whether it still needs to be recorded.
func (a *Authority) unrecordedRelease() (fsm.Command, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.pendingRelease, a.pendingRelease.Kind == fsm.KindRelease && a.state.Epoch == a.pendingRelease.Epoch && a.state.Holder != ""
}

// released returns a predicate that reports whether the epoch no longer has a holder.
func released(epoch uint64) func(fsm.State) bool {
	return func(s fsm.State) bool { return s.Epoch > epoch || s.Holder == "" }
}
