//go:build vm

package failover

import (
	"strconv"
	"testing"
)

// chunkTableKiB is the size of mfschunkserver's chunk hash table: HASHSIZE pointers in MooseFS's hddspacemgr.c.
const chunkTableKiB = 128 << 10

func TestChunkserverMemoryWithFewChunks(t *testing.T) {
	s := newScenario(t, "a chunkserver with few chunks uses less memory than the size of its chunk hash table")
	s.must(s.cluster.AwaitSettled(s.ctx))

	resident, err := strconv.Atoi(s.run(s.third, "awk '/^VmRSS/ {print $2}' /proc/$(pidof mfschunkserver)/status"))
	s.must(err)

	s.result.Figures["resident_kib"] = resident
	if resident >= chunkTableKiB {
		s.Errorf("mfschunkserver uses %d KiB, at least the size of its chunk hash table", resident)
	}
}
