//go:build vm

package failover

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/constants"
	"antler/qemu-tests/lab"
)

func TestOperationsReplaceDisks(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	s := beginAlone(t, lab.Options{SpareDisks: []string{"a", "b"}}, "disks are listed, added, drained and removed in service, including the disk of a replica")
	m, path := s.cluster.Machine("n3"), s.cluster.DevicePath

	if s.active == m {
		m = s.cluster.Machine("n2")
	}

	boot := s.run(m, "cat /proc/sys/kernel/random/boot_id")

	s.must(s.cluster.SetChunkDisks(m, "chunks", "a", "b"))
	s.applyConfig(m)
	s.awaitNewChunks(m, "a")

	list := s.expectOutput("is blank", "disk", "list")
	if s.cluster.Logf("all disks:\n%s", list); strings.Count(list, " active ") != 5 {
		s.Errorf("want five active chunk stores in:\n%s", list)
	}

	// The disk b takes the place of a in the list.
	s.must(s.cluster.SetChunkDisks(m, "chunks", "b"))
	s.expectDiskRefusal("NOT_DRAINED", "node", "configure", s.cluster.ConfigFile(m.Name))
	s.expectOutput("may be pulled", "disk", "drain", "-n", m.Name, path("a"))

	if store := s.chunkStore(m, "a"); store.GetChunks() != 0 || store.GetDrainTo() != "node" {
		s.Errorf("the chunks have not moved to the node's other disks: %v", store)
	}

	s.applyConfig(m)
	s.awaitChunkStore(m, "b", "active")
	s.expectOutput("antler-chunks", "disk", "wipe", "-n", m.Name, path("a")) // a dry run, which refuses a disk in use

	_, err := m.UnplugDisk(s.ctx, "a")
	s.must(err)
	s.awaitNewChunks(m, "b")

	if s.run(m, "cat /proc/sys/kernel/random/boot_id") != boot {
		s.Errorf("%s has rebooted", m.Name)
	}

	s.expectOutput("metadata replica", "disk", "drain", "-n", m.Name, path("chunks"))
	s.must(s.cluster.SetChunkDisks(m, "b"))
	s.expectDiskRefusal("REPLICA_THERE", "node", "configure", s.cluster.ConfigFile(m.Name))

	// The command waits for the node to be healthy, which takes the replacement.
	configure := s.cli().Command(s.ctx, "node", "configure", "--force", s.cluster.ConfigFile(m.Name))
	configure.Stderr = os.Stdout
	s.must(configure.Start())
	s.must(s.cluster.AwaitStatus(s.ctx, "the advice to replace "+m.Name, func(status *antlerv1.ClusterStatus) bool {
		return lab.NeedsReplacement(status, m.Name)
	}))
	s.must(s.cluster.ReplaceNode(s.ctx, m))
	s.must(configure.Wait())

	s.awaitHealthy()
	s.checkNoOutage()
	s.checkNoLoss()
}

func TestOperationsDrainChunkserver(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	options := lab.Options{Edit: func(file *gen.ClusterFile) { file.Nodes[2].Replica.Path = constants.ReplicaDir }}
	s := beginAlone(t, options, "the drain of a chunkserver survives a failover and a reboot, and leaves all copies elsewhere")
	n1, n2, m := s.cluster.Machine("n1"), s.cluster.Machine("n2"), s.cluster.Machine("n3")
	drain, files := []string{"disk", "drain", "-n", m.Name, "--all"}, s.volume+"/resting"

	s.run(n1, fmt.Sprintf("mkdir %s && for i in $(seq 30); do echo kept >%[1]s/$i; done && echo written", files))

	if s.active != m {
		s.switchTo(m)
	}

	// The drain takes two minutes, and reading back the usual load would take another half.
	s.checkNoLoss()

	workload, err := n1.StartWorkload(s.ctx, s.volume+"/slow", suite.seed, lab.Load{Workers: 2, Think: time.Second, MinThink: 300 * time.Millisecond})
	s.must(err)

	s.workload, s.stopped = workload, false

	var progress strings.Builder

	follow := s.cli().Command(s.ctx, drain...)
	follow.Stdout, follow.Stderr = &progress, &progress
	s.must(follow.Start())

	s.result.Figures["chunks_to_copy"] = s.awaitChunkStore(m, "chunks", "draining").GetRemainingChunks()
	s.must(s.cluster.SetChunkDisks(m))
	s.expectDiskRefusal("NOT_DRAINED", "node", "configure", s.cluster.ConfigFile(m.Name))
	s.expectDiskRefusal("NO_ROOM_TO_DRAIN", "disk", "drain", "-n", n2.Name, "--all", "--no-wait")

	s.faultAt = s.powerCut(m)
	s.awaitSuccessor()
	s.powerOn(m)

	err = follow.Wait()
	s.cluster.Logf("the drain:\n%s", &progress)
	s.must(err)

	if !strings.Contains(progress.String(), "chunks left") || !strings.Contains(progress.String(), "may be pulled") {
		s.Errorf("the drain showed no progress or no result")
	}

	s.applyConfig(s.cluster.Machines...)

	if copies := s.run(n1, "mfsfileinfo "+files+"/* | grep -c '10.77.0.1[12]:.*VALID'"); copies != "60" {
		s.Errorf("30 files have %s copies on the remaining chunkservers", copies)
	}

	s.eventually(func() error {
		if len(s.events("chunkserver.removed")) == 0 {
			return errors.New("the master still waits for the removed chunkserver")
		}

		return nil
	})
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestOperationsAddChunkserver(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	options := lab.Options{Edit: func(file *gen.ClusterFile) {
		node := &file.Nodes[2]
		node.Roles, node.Chunks, node.Replica.Path = []config.Role{config.RoleMetadata, config.RoleClient}, nil, constants.ReplicaDir
	}}
	s := beginAlone(t, options, "a chunkserver is added in service, and gets chunks again after its drain is cancelled")
	n1, n2, m := s.cluster.Machine("n1"), s.cluster.Machine("n2"), s.cluster.Machine("n3")

	// The active node is configured last, and the others would wait for its chunkserver.
	s.must(s.cluster.SetChunkDisks(m, "chunks"))
	s.applyConfig(m)
	s.applyConfig(n1, n2)
	s.awaitNewChunks(m, "chunks")

	s.expectOutput("is being drained", "disk", "drain", "-n", m.Name, "--all", "--no-wait")
	s.must(s.cluster.AwaitProblem(s.ctx, "DISK_DRAINING", m.Name))
	s.expectOutput("is not being drained", "disk", "drain", "-n", m.Name, "--all", "--cancel")
	s.awaitNewChunks(m, "chunks")

	s.awaitHealthy()
	s.checkNoOutage()
	s.checkNoLoss()
}

// awaitNewChunks waits until the store is active, and its number of chunks has risen.
func (s *scenario) awaitNewChunks(m *lab.Machine, serial string) {
	s.Helper()

	fewest := s.awaitChunkStore(m, serial, "active").GetChunks()

	s.eventually(func() error {
		now := s.awaitChunkStore(m, serial, "active").GetChunks()
		if fewest = min(fewest, now); now == fewest {
			return fmt.Errorf("the disk %s of %s gets no new chunks", serial, m.Name)
		}

		return nil
	})
}
