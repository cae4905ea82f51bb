package authority

import (
	"context"
	"time"

	"go.uber.org/zap"
)

// clearInheritedHold clears the hold that the previous run of antlerd requested for its restart, as soon as this run
// has a lease. After that it idles until ctx is done.
func (a *Authority) clearInheritedHold(ctx context.Context) error {
	for {
		changed := a.Changed()

		var retry <-chan time.Time

		if a.hasInheritedHold() && a.LeaseValid() {
			if err := a.Hold(ctx, 0); err != nil {
				a.config.Logger.Info("cannot clear the restart hold; the next grant would wait longer than necessary", zap.Error(err))

				retry = time.After(a.config.Timing.RenewInterval)
			}
		}

		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-retry:
		}
	}
}

func (a *Authority) hasInheritedHold() bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.holdsLocked() && a.state.HoldMS > 0 && a.state.HoldSeq>>32 < a.identity.Run
}
