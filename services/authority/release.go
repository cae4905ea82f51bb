package authority

import (
	"context"

	"go.uber.org/zap"

	"antler/services/authority/fsm"
)

// finishRelease has recorded what Release could not, as soon as the quorum answers. This node stopped serving
// when it gave the epoch up, and it may be the only one that can: but nobody is granted the next epoch whom the
// record still names as the holder of this one.
func (a *Authority) finishRelease(ctx context.Context) error {
	for {
		changed := a.Changed()

		c, owed := a.releaseOwed()
		if owed {
			err := a.propose(ctx, c, released(c.Epoch))
			if err != nil && ctx.Err() == nil {
				a.config.Logger.Warn("release", zap.Error(err))
			}

			a.update(func() { a.unheardOf = fsm.Command{} })

			continue
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// releaseOwed returns the release that the quorum has not answered, if there is one that still matters.
func (a *Authority) releaseOwed() (fsm.Command, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.unheardOf, a.unheardOf.Kind == fsm.KindRelease && a.record.Epoch == a.unheardOf.Epoch && a.record.Holder != ""
}

// released tells whether nobody holds the epoch any more.
func released(epoch uint64) func(fsm.State) bool {
	return func(s fsm.State) bool { return s.Epoch > epoch || s.Holder == "" }
}
