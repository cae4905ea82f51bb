package authority

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"go.uber.org/zap"

	"antler/api/resources"
	"antler/services/authority/lease"
)

// OfferGuard makes this node guarantee to self-fence after ttl without an answer from a leader. The guard starts with
// the first answer, so that a node can boot without a quorum. The caller must reset the node at GuardedUntil, even if
// antlerd fails. The safety argument is in guard.go of package fsm.
func (a *Authority) OfferGuard(ttl time.Duration) {
	a.update(func() { a.guardTTL = ttl })
}

// GuardedUntil returns the time at which this node must self-fence, unless a leader answers it first. guarded is false
// if no guard is in force. The time is zero if the quorum has recorded the current boot as dead.
func (a *Authority) GuardedUntil() (until time.Time, guarded bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	if g := a.state.Guards[a.config.Self]; g.Dead && g.Boot == a.config.Boot {
		return time.Time{}, true
	}

	return a.guardedUntil, !a.guardedUntil.IsZero()
}

// IsDead reports whether, according to the known state, the node has been powered off or reset.
func (a *Authority) IsDead(node string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.state.IsDead(node)
}

// loadGuard adopts the guard of the previous run of antlerd.
func (a *Authority) loadGuard() error {
	if a.config.GuardStore == nil {
		return nil
	}

	left, known, err := a.config.GuardStore.Load()
	if err != nil {
		return fmt.Errorf("set up the authority: %w: restart this node", err)
	}

	if known {
		a.guardedUntil = a.startedAt.Add(left)
	}

	return nil
}

// beginGuard puts the guard in force before it is first offered to the leader.
func (a *Authority) beginGuard() {
	a.mu.Lock()
	ttl := a.guardTTL
	begin := ttl > 0 && a.config.GuardStore != nil && a.config.Boot != "" && a.guardedUntil.IsZero() && !a.lastContact.IsZero()
	a.mu.Unlock()

	if !begin {
		return
	}

	until := a.config.Now().Add(ttl)

	// Offer the guard only if the next run of antlerd will honor it too.
	if a.saveGuard(ttl) {
		a.update(func() { a.guardedUntil = until })
	}
}

// offeredGuardLocked returns the guard for the next renewal. The caller holds a.mu.
func (a *Authority) offeredGuardLocked() resources.Guard {
	g := resources.Guard{Boot: a.config.Boot}
	if !a.guardedUntil.IsZero() {
		g.TTLMS = a.guardTTL.Milliseconds()
	}

	return g
}

// extendGuard extends the guard after a leader has answered the renewal that was sent at the given time. It ends a
// guard that is neither offered nor recorded.
func (a *Authority) extendGuard(sent time.Time) {
	a.mu.Lock()
	guarded := !a.guardedUntil.IsZero()
	ttl := lease.GuardTTL(a.guardTTL, a.state.Guards[a.config.Self], a.config.Boot)
	a.mu.Unlock()

	if !guarded {
		return
	}

	if ttl == 0 {
		if err := a.config.GuardStore.Clear(); err != nil {
			a.config.Logger.Warn("cannot clear the guard, so it stays in force although it is no longer needed", zap.Error(err))

			return
		}

		a.update(func() { a.guardedUntil = time.Time{} })

		return
	}

	until := sent.Add(ttl)

	// If the save fails, the next run has an earlier deadline, which is safe.
	a.saveGuard(max(until.Sub(a.config.Now()), 0))
	a.mu.Lock()
	a.guardedUntil = until
	a.mu.Unlock()
}

// saveGuard saves the guard's expiry and reports whether that succeeded. Only the renewal loop calls it.
func (a *Authority) saveGuard(left time.Duration) bool {
	err := a.config.GuardStore.Save(left)
	if err != nil && !a.guardSaveFailed {
		a.config.Logger.Warn("cannot save the self-fencing deadline for the next run of antlerd", zap.Error(err))
	}

	a.guardSaveFailed = err != nil

	return err == nil
}

// GuardStore keeps the expiry of this node's guard for the next run of antlerd. It must not survive a reboot.
type GuardStore interface {
	// Save records that the guard expires after the given time from now.
	Save(left time.Duration) error
	// Load returns the remaining time of the guard. known is false if none was saved since the boot.
	Load() (left time.Duration, known bool, err error)
	// Clear removes the guard.
	Clear() error
}

// GuardFile implements GuardStore. It must be on an in-memory file system.
type GuardFile struct{ LeaseFile }

// Clear implements GuardStore.
func (f GuardFile) Clear() error {
	err := os.Remove(string(f.LeaseFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the guard file: %w", err)
	}

	return nil
}
