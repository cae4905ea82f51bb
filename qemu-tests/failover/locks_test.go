//go:build vm

package failover

import (
	"fmt"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// lockReleaseTimeout is the time that a rebooted machine has to release the locks of its previous boot.
const lockReleaseTimeout = 2 * time.Minute

// Databases refuse to open a file that another process has locked. By default, MooseFS keeps the locks of an absent
// client for a day, because the client may only be partitioned.
func TestPlannedLocksEndWithTheirMachine(t *testing.T) {
	s := begin(t, "the locks of a client that lost power are released soon after it reboots")
	holder, peer := s.third, s.otherReplica()
	file := fmt.Sprintf("%s/locked-%d", s.volume, time.Now().UnixNano())

	s.moveWorkload(peer)
	s.acquireLocks(holder, peer, file)

	cut := s.powerCut(holder)
	s.awaitService(cut, gapPowerCut)
	s.expectAnswer(peer, lab.Agent+" lock "+file, locksHeld) // the cluster cannot know that the holder is down

	s.powerOn(holder)

	back := time.Now()

	for s.run(peer, lab.Agent+" lock "+file) != locksTaken {
		if time.Since(back) > lockReleaseTimeout {
			s.Errorf("%s still holds its locks %s after it rebooted", holder.Name, lockReleaseTimeout)

			break
		}

		time.Sleep(time.Second)
	}

	s.result.Figures["locks_free_ms"] = time.Since(back).Milliseconds()
	s.expectEvent("sessions.ended")
	s.awaitHealthy()
	s.checkNoLoss()
}
