//go:build vm

package failover

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/constants"
	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

func TestOperationsMeasuredCapacity(t *testing.T) {
	onlyNative(t)

	s := begin(t, "free space is what df says less the reserve, and chunks cannot fill the disk of the Raft log")
	m, files := s.active, s.volume+"/growing"

	const disk = constants.ChunksDir + "/0"

	available := func() uint64 {
		bytes, err := strconv.ParseUint(s.run(m, "df -B1 --output=avail "+disk+" | tail -n 1"), 10, 64)
		s.must(err)

		return bytes
	}
	leave := func(bytes uint64, name string) {
		s.run(m, fmt.Sprintf("fallocate -l %d %s/%s && echo filled", available()-bytes, disk, name))
	}

	defer func() { s.must(m.FreeDisk(s.ctx, "chunks")) }()

	s.run(s.third, fmt.Sprintf("mkdir %s && for i in $(seq 6); do echo kept >%[1]s/$i; done && echo written", files))
	leave(s.awaitChunkStore(m, "chunks", "active").GetReserveBytes()*3/4, "lab-ballast")

	s.eventually(func() error {
		others := s.chunkStore(s.third, "chunks").GetFreeBytes() + s.chunkStore(s.otherReplica(), "chunks").GetFreeBytes()
		status, err := s.cluster.Status(s.ctx)

		// The workload writes between the measurements.
		if own := s.chunkStore(m, "chunks").GetFreeBytes(); err == nil && (own > 0 || status.GetSpace().GetFreeBytes() > others+16<<20) {
			err = fmt.Errorf("status has %d bytes free, the full disk %d, and the others %d", status.GetSpace().GetFreeBytes(), own, others)
		}

		return err
	})

	s.expectDiskRefusal("NO_ROOM_TO_DRAIN", "disk", "drain", "-n", s.third.Name, "--all", "--no-wait")
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))

	// From here on, the workload's appends would rightly fail.
	s.stopWorkload()
	leave(80<<20, "lab-ballast.rest")

	refused := s.run(s.third, fmt.Sprintf("(for f in %s/*; do yes | dd of=$f bs=1M count=24 seek=1 iflag=fullblock conv=notrunc,fsync & done; wait) 2>&1 | "+
		"grep -c 'No space left'", files))
	left := available()

	if s.result.Figures["left_of_80_mib"] = left >> 20; refused == "0" || left < 72<<20 {
		s.Errorf("chunks grew until %d of 80 MiB were left, with %s errors for lack of space", left>>20, refused)
	}

	if kept := s.run(m, "head -qn 1 "+files+"/* | grep -c kept"); kept != "6" {
		s.Errorf("%s of 6 files are readable after the refused writes", kept)
	}

	s.must(m.FreeDisk(s.ctx, "chunks"))
	s.run(s.third, fmt.Sprintf("truncate -s 0 %s/* && rm -r %[1]s && echo removed", files))
	s.expectActive(m)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestOperationsUnplugDisk(t *testing.T) {
	s := begin(t, "status names the node and the disk that was unplugged, and the disk is checked and taken back without a reboot")

	// With the raft engine, this disk also holds the active replica.
	m, at := s.active, time.Now()

	replug, err := m.UnplugDisk(s.ctx, "chunks")
	s.must(err)

	s.faultAt, s.faults = at, append(s.faults, history.Window{From: at, To: time.Now()})

	s.must(s.cluster.AwaitProblem(s.ctx, "CHUNK_STORE_FAILED", m.Name, s.cluster.DevicePath("chunks")))
	s.result.Figures["reported_after_ms"] = time.Since(at).Milliseconds()

	// The chunkserver may notice the errors before antlerd has unmounted the disk.
	s.eventually(func() error {
		stores, err := lab.Resources[struct {
			Ready bool
			Path  string
		}](s.ctx, s.cluster, m, "chunkstore")
		if err == nil && (len(stores) != 1 || stores[0].Ready || stores[0].Path != "") {
			err = fmt.Errorf("the stores of %s are %+v", m.Name, stores)
		}

		return err
	})

	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), minOps))
	s.cluster.Logf("without the disk:\n%s", s.expectOutput("failed", "disk", "list", "-n", m.Name))

	at = time.Now()

	s.must(replug(s.ctx))

	if s.awaitChunkStore(m, "chunks", "active").GetChunks() == 0 {
		s.Errorf("the disk of %s came back without its chunks", m.Name)
	}

	s.result.Figures["back_after_ms"] = time.Since(at).Milliseconds()

	s.awaitHealthy()
	s.expectEvent("chunkstore.failed")
	s.expectEvent("chunkstore.recovered")
	s.expectNoEvent("node.started")

	if s.awaitActive() != m {
		s.switchTo(m)
	}

	s.checkNoLoss()
}

func TestOperationsKeepUndrainedChunkserver(t *testing.T) {
	s := begin(t, "every node refuses to remove a chunkserver that is not drained")
	m := s.otherReplica()

	s.must(s.cluster.SetChunkDisks(m))

	defer func() { s.must(s.cluster.SetChunkDisks(m, "chunks")) }()

	for _, node := range s.cluster.Machines {
		s.expectDiskRefusal("NOT_DRAINED", "node", "configure", s.cluster.ConfigFile(node.Name))
	}

	s.expectDiskRefusal("NOT_DRAINED", "node", "configure", "--force", s.cluster.ConfigFile(m.Name))
	s.expectNoEvent("node.configured")
	s.checkNoLoss()
}

// chunkStore returns the store on the disk with the serial from `antlerctl disk list`, or nil.
func (s *scenario) chunkStore(m *lab.Machine, serial string) *antlerv1.ChunkStore {
	s.Helper()

	var list antlerv1.ListDisksResponse

	s.runJSON(&list, "disk", "list", "-n", m.Name)

	i := slices.IndexFunc(list.GetStores(), func(store *antlerv1.ChunkStore) bool { return store.GetName() == s.cluster.DevicePath(serial) })
	if i < 0 {
		return nil
	}

	return list.GetStores()[i]
}

func (s *scenario) awaitChunkStore(m *lab.Machine, serial, state string) (store *antlerv1.ChunkStore) {
	s.Helper()

	s.eventually(func() error {
		if store = s.chunkStore(m, serial); store.GetState() != state {
			return fmt.Errorf("the disk %s of %s is not %s: %v", serial, m.Name, state, store)
		}

		return nil
	})

	return store
}

func (s *scenario) expectDiskRefusal(reason string, args ...string) {
	s.Helper()

	if err := s.cli().RunJSON(s.ctx, new(any), args...); lab.ErrorReason(err) != reason {
		s.Errorf("antlerctl %v: %v, want %s", args, err, reason)
		s.FailNow()
	}
}
