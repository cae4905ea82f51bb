//go:build vm

package failover

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/config/gen"
	"antler/qemu-tests/lab"
)

func TestOneNode(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	s := beginAlone(t, lab.Options{Nodes: 1}, "a single node serves, and loses nothing when its master is killed or its power is cut")

	s.awaitService(s.inject(s.active, lab.SignalMaster("KILL")), gapKill)

	s.cutAllPower()
	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestPlannedGrowthAndShrinkage(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	// The new nodes have no chunks, so the number of copies stays the same, and their metadata is on the state disk.
	withoutChunks := func(file *gen.ClusterFile) {
		for i := 1; i < len(file.Nodes); i++ {
			file.Nodes[i].Roles, file.Nodes[i].Chunks = []config.Role{config.RoleMetadata, config.RoleClient}, nil
		}
	}

	s := beginAlone(t, lab.Options{Nodes: 1, Edit: withoutChunks}, "a cluster grows from one to three to five metadata nodes and shrinks to one, under load")
	first := s.active

	s.switchTo(s.grow()[0])

	last := s.grow()
	s.switchTo(last[0])

	// Only five voters survive this.
	cut := s.powerCut(last...)
	s.awaitService(cut, gapPowerCut)
	s.powerOn(last...)
	s.awaitHealthy()

	if s.awaitActive() != first {
		s.switchTo(first)
	}

	s.shrink()
	s.shrink()
	s.checkNoOutage()

	// Only a single voter serves alone.
	s.awaitService(s.powerCut(s.cluster.Machines[1:]...), gapPowerCut)
	s.checkNoLoss()
}

// grow adds two metadata nodes as an operator does, and returns them.
func (s *scenario) grow() []*lab.Machine {
	s.Helper()

	existing := s.cluster.Machines

	added, err := s.cluster.AddNodes(s.ctx, 2)
	s.must(err)

	s.applyConfig(existing...)
	s.powerOn(added...)

	s.must(s.cluster.AwaitStatus(s.ctx, "the new nodes to report", func(status *antlerv1.ClusterStatus) bool {
		return lab.NodeStatus(status, added[0].Name).GetAlive() && lab.NodeStatus(status, added[1].Name).GetAlive()
	}))

	s.changeVoters([]string{added[0].Name, added[1].Name}, nil)
	s.awaitHealthy()

	return added
}

// shrink takes the metadata role from the last two nodes that have it, as an operator does.
func (s *scenario) shrink() {
	s.Helper()

	nodes := s.cluster.MetadataNodes()
	staying, leaving := nodes[:len(nodes)-2], nodes[len(nodes)-2:]

	s.must(s.cluster.RemoveMetadataRole(leaving...))
	s.applyConfig(staying...)
	s.changeVoters(nil, []string{leaving[0].Name, leaving[1].Name})

	// A node keeps its configuration until it has learned that it holds no replica.
	for _, m := range leaving {
		s.eventually(func() error {
			known, err := lab.Resources[struct{ Replicas []string }](s.ctx, s.cluster, m, "authority")
			if err == nil && (len(known) != 1 || len(known[0].Replicas) != len(staying)) {
				err = fmt.Errorf("%s knows of the replicas %v", m.Name, known)
			}

			return err
		})
	}

	s.applyConfig(s.cluster.Machines[len(staying):]...)
	s.awaitHealthy()
}

func TestBackupAndRestore(t *testing.T) {
	onlyNative(t)
	t.Parallel()

	s := beginAlone(t, lab.Options{}, "a backup and the chunk disks restore every file onto a reinstalled cluster")
	backup, n1 := filepath.Join(t.TempDir(), "kept"), s.cluster.Machine("n1")

	s.stopWorkload()
	s.expectOutput("", "metadata", "backup", backup)

	s.cutAllPower()
	s.must(s.cluster.Reinstall(s.ctx))

	for _, m := range s.cluster.Machines {
		_, err := m.OnDisk(s.ctx, "chunks", "rm -r metadata")
		s.must(err)
	}

	backups := "." + strings.TrimPrefix(config.DefaultBackupDir, "/var")

	_, err := n1.OnDisk(s.ctx, "system", fmt.Sprintf("mkdir -p %s && cp -a %s %[1]s", backups, backup))
	s.must(err)

	s.powerOn(s.cluster.Machines...)

	var plan antlerv1.RestorePlan

	// The restore is refused until the new quorum has formed.
	s.eventually(func() error { return s.cli().RunJSON(s.ctx, &plan, "metadata", "restore", "n1/backup-kept") })
	s.expectOutput("", "metadata", "restore", "n1/backup-kept",
		"--discard-after-version", strconv.FormatUint(plan.GetSource().GetVersion(), 10), "--reason", "a test")

	s.awaitHealthy()
	s.checkNoLoss()

	s.startWorkload(n1)
	s.checkNoLoss()
}
