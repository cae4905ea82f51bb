//go:build vm

package failover

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"antler/api/constants"
	"antler/qemu-tests/lab"
)

func TestOperationsFullWithNodeDown(t *testing.T) {
	parallelIfNative(t)

	s := beginAlone(t, lab.Options{}, "with one node down and the others nearly full, writes fail with ENOSPC, and succeed once there is space")

	const disk = constants.ChunksDir + "/0"

	survivors := slices.DeleteFunc(slices.Clone(s.cluster.Machines), func(m *lab.Machine) bool { return m == s.active })
	client := survivors[0]

	free := func(m *lab.Machine, path string) int64 {
		bytes, err := strconv.ParseInt(s.run(m, "echo $(($(stat -f -c '%a * %S' "+path+")))"), 10, 64)
		s.must(err)

		return bytes
	}

	// untilFull repeats a write until it fails, because a chunkserver measures its disk again only after a write.
	untilFull := func(figure, flags string) {
		began := time.Now()

		s.expectAnswer(client, fmt.Sprintf("i=0; while dd if=/dev/zero bs=64k count=1 conv=fsync,notrunc of=%s/%s 2>/run/dd.log; "+
			"do i=$((i+1)); sleep 0.1; done; grep -o 'No space left' /run/dd.log", s.volume, flags), "No space left")
		s.result.Figures[figure] = time.Since(began).Milliseconds()
		s.cluster.Logf("%s: %d", figure, s.result.Figures[figure])
	}

	s.moveWorkload(client)
	s.must(s.cluster.AwaitFollower(s.ctx))

	// The nodes are alike, so each keeps the same amount from MooseFS.
	reserve := -free(client, lab.MountPath)
	for _, m := range s.cluster.Machines {
		reserve += free(m, disk)
	}

	reserve /= int64(len(s.cluster.Machines))

	s.awaitService(s.powerCut(s.active), gapPowerCut)
	s.run(client, "echo begun >"+s.volume+"/log && echo written")

	// Half a chunk is left.
	for _, m := range survivors {
		s.run(m, fmt.Sprintf("fallocate -l %d %s/other-1 && echo filled", free(m, disk)-reserve-32<<20, disk))
	}

	untilFull("enospc_new_chunk_ms", "new-$i")
	s.run(client, "echo fits >>"+s.volume+"/log && sync "+s.volume+"/log && echo written")

	// Only the reserve is left, which even root must not use.
	for _, m := range survivors {
		s.run(m, "fallocate -l 64M "+disk+"/other-2 && echo filled")
	}

	untilFull("enospc_append_ms", "log seek=$((i+1))")
	s.expectAnswer(client, "echo $(($(stat -c %s "+s.volume+"/log) < 32 << 20))", "1")
	s.checkOnlyNoSpace()

	for _, m := range survivors {
		s.run(m, "rm "+disk+"/other-? && echo freed")
	}

	s.powerOn(s.active)
	s.awaitHealthy()
	s.run(client, "until dd if=/dev/zero count=1 conv=fsync of="+s.volume+"/again; do sleep 0.5; done; echo written")

	s.began = time.Now()
	s.startWorkload(client)
	s.checkNoLoss()
}

// checkOnlyNoSpace stops the workload, and checks that it has lost nothing and has failed only with ENOSPC.
func (s *scenario) checkOnlyNoSpace() {
	s.stopWorkload()
	s.must(s.reader().MountAgent(s.ctx))

	result, err := s.workload.Check(s.ctx, s.reader())
	s.must(err)

	s.result.Figures["acknowledged_until_full"], s.result.Figures["enospc_errors"] = result.Acknowledged, result.Errors
	s.cluster.Logf("until full: %d acknowledged, %d errors, %d pending", result.Acknowledged, result.Errors, result.Pending)

	if !result.OK() || result.Errors == 0 {
		s.Errorf("%d errors, want some; lost %v, altered %v, undone %v", result.Errors, result.Lost, result.Altered, result.Undone)
	}

	for _, op := range result.Failed {
		if !strings.Contains(op.Err, "no space left") {
			s.Errorf("the client got error %q for %s of %s, want ENOSPC", op.Err, op.Kind, op.Path)
		}
	}
}
