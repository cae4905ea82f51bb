//go:build vm

package failover

import (
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// flushTimes are flush latencies of SD cards during garbage collection. A good card normally takes a few milliseconds.
var flushTimes = []time.Duration{
	100 * time.Millisecond, 200 * time.Millisecond, 300 * time.Millisecond, 400 * time.Millisecond,
	500 * time.Millisecond, 600 * time.Millisecond, 800 * time.Millisecond, time.Second,
}

// When DRBD continues without its peer, it starts a new data generation and writes that to its disk. Resuming I/O
// during that write starts a second generation, which causes a split brain although the peer has written nothing.
func TestSlowFlushes(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "the replicas reconnect after a link cut, however slow the disk was during the cut")
	peer := s.otherReplica()

	if !s.cluster.Caches {
		s.Errorf("slow flushes need disks with a write cache: set CACHES=1")
	}

	for _, delay := range flushTimes {
		s.awaitLeader(s.third)

		from := s.active.Console().Len()
		cut := s.cut(s.active, peer)
		s.must(s.active.SlowFlushes(delay))
		s.must(lab.AwaitEvent(s.ctx, s.active, from, "replication.resumed"))
		s.must(s.active.SlowFlushes(0))
		s.awaitService(cut, gapPowerCut)
		s.expectActive(s.active)

		s.cluster.Switch.Heal(s.active.Name, peer.Name)
		s.awaitHealthy()
	}

	s.checkNoLoss()
}
