//go:build vm

package failover

import (
	"strconv"
	"testing"
)

// chunkTableKiB is the size of mfschunkserver's table of chunks: HASHSIZE pointers in MooseFS's hddspacemgr.c.
const chunkTableKiB = 128 << 10

// It takes a library that is loaded into it, and a compiler that has made a call of MooseFS's loop: see image/preload.
func TestEmptyTableOfChunks(t *testing.T) {
	s := newScenario(t, "a chunkserver with few chunks takes less memory than its table for them is large")
	s.must(s.cluster.AwaitSettled(s.ctx))

	resident, err := strconv.Atoi(s.run(s.cluster.Machine("n3"), "awk '/^VmRSS/ {print $2}' /proc/$(pidof mfschunkserver)/status"))
	s.must(err)

	s.result.Figures["resident_kib"] = resident
	if resident >= chunkTableKiB {
		s.Errorf("mfschunkserver takes %d KiB", resident)
	}
}
