//go:build vm

package failover

import (
	"fmt"
	"slices"
	"testing"
	"time"

	antlerv1 "antler/api/antler/v1"
	"antler/api/config"
	"antler/api/config/gen"
	"antler/qemu-tests/lab"
	"antler/services/volume"
)

func TestOperationsNodeShutdown(t *testing.T) {
	onlyRaft(t)
	parallelIfNative(t)

	// With a third chunkserver, MooseFS would copy each chunk there before changing it.
	twoChunkservers := func(file *gen.ClusterFile) {
		file.Nodes[0].Roles, file.Nodes[0].Chunks = []config.Role{config.RoleMetadata, config.RoleClient}, nil
	}

	s := beginAlone(t, lab.Options{Edit: twoChunkservers}, "nodes shut down only when the cluster can spare them and every chunk stays available")
	first, second := s.cluster.Machine("n2"), s.cluster.Machine("n3")

	if s.active != s.clientNode {
		s.expectOutput("", "switchover", s.clientNode.Name)
		s.active = s.clientNode
	}

	// A volume with one copy must block nothing.
	s.expectOutput("", "volume", "create", "single", "--size", "64MiB", "--copies", "1")
	s.writeSpreadFiles(lab.MountPath+volume.PathOf("single"), "old")
	s.writeSpreadFiles(s.volume, "old")

	s.expectNodeRefusal("USAGE", "reboot", first.Name, "n9")
	s.expectOutput("add --yes", "node", "shutdown", first.Name, "--wait")
	s.expectNoEvent("node.power")
	s.shutDownWhenSpare(first)

	s.expectNodeRefusal("NOT_HEALTHY", "reboot", s.active.Name)
	s.expectNodeRefusal("NOT_HEALTHY", "shutdown", second.Name, "--yes")
	s.expectNodeRefusal("NOT_HEALTHY", "shutdown", "--all", "--yes")

	var list antlerv1.ListNodesResponse

	s.runJSON(&list, "node", "list")

	if len(list.GetNodes()) != 3 || slices.ContainsFunc(list.GetNodes(), (*antlerv1.ListedNode).GetCanStop) {
		s.Errorf("no node can stop while %s is off, but the list is: %v", first.Name, &list)
	}

	// These chunks now have their only valid copy on the second node.
	s.writeSpreadFiles(s.volume, "new")
	s.powerOn(first)
	s.shutDownWhenSpare(second)
	s.expectAnswer(first, fmt.Sprintf("timeout 60 cat %s/spread-* | grep -c new", s.volume), fmt.Sprint(spreadFiles))
	s.checkNoLoss()
}

func TestOperationsNodeReboot(t *testing.T) {
	s := beginAlone(t, lab.Options{}, "nodes reboot one at a time, and the active node hands over last")
	others := s.cluster.Others(s.active)

	s.moveWorkload(s.cluster.Machine(others[1]))
	s.rebootInTurn(s.cluster.Machine(others[0]), s.active)
	s.awaitSuccessor()
	s.awaitHealthy()
	s.checkNoOutage()
	s.checkNoLoss()
}

// spreadFiles is the number of files that are changed while a node is off.
const spreadFiles = 30

// writeSpreadFiles overwrites the files in place, so that their chunks stay on the same chunkservers.
func (s *scenario) writeSpreadFiles(dir, text string) {
	s.Helper()
	s.expectAnswer(s.active, fmt.Sprintf("for i in $(seq %d); do echo %s 1<>%s/spread-$i && echo ok; done | grep -c ok", spreadFiles, text, dir), fmt.Sprint(spreadFiles))
}

func (s *scenario) expectNodeRefusal(reason string, args ...string) {
	s.Helper()

	err := s.cli().RunJSON(s.ctx, new(any), append([]string{"node"}, args...)...)
	if lab.ErrorReason(err) != reason {
		s.must(fmt.Errorf("antlerctl node %v must fail with %s: %w", args, reason, err))
	}
}

// runNodeCommand runs `antlerctl node` with its progress in the log, and records its duration as a figure.
func (s *scenario) runNodeCommand(figure string, args ...string) {
	s.Helper()

	began, cmd := time.Now(), s.cli().Command(s.ctx, append([]string{"node"}, args...)...)
	cmd.Stdout, cmd.Stderr = s.cluster.Progress, s.cluster.Progress

	s.must(cmd.Run())
	s.result.Figures[figure] = time.Since(began).Milliseconds()
}

func (s *scenario) shutDownWhenSpare(m *lab.Machine) {
	s.Helper()
	s.runNodeCommand("shutdown_"+m.Name+"_ms", "shutdown", m.Name, "--yes", "--wait")
	s.awaitOff(m)
}

// rebootInTurn reboots both machines with one command, and checks that the standby was back before the other began.
func (s *scenario) rebootInTurn(standby, active *lab.Machine) {
	s.Helper()

	marks, began := s.cluster.Marks(), time.Now()
	s.runNodeCommand("reboot_of_two_ms", "reboot", active.Name, standby.Name)

	events := s.cluster.EventsSince(marks, began)
	slices.SortStableFunc(events, func(a, b lab.Event) int { return a.Time.Compare(b.Time) })

	var order []string

	for _, event := range events {
		if event.Kind == "node.power" || event.Kind == "replication.demoted" || event.Kind == "node.started" {
			order = append(order, event.Node+" "+event.Kind)
		}
	}

	want := []string{
		standby.Name + " node.power", standby.Name + " node.started",
		active.Name + " node.power", active.Name + " replication.demoted", active.Name + " node.started",
	}
	if !slices.Equal(order, want) {
		s.Errorf("the nodes stopped and started in the order %v, want %v", order, want)
	}
}

func TestOperationsClusterShutdown(t *testing.T) {
	parallelIfNative(t)

	s := beginAlone(t, lab.Options{}, "the cluster shuts down under load without a failover, and starts again with all data")
	s.awaitHealthy()

	if s.cluster.Engine == config.ReplicationDRBD {
		s.awaitVerified()
	}

	s.expectOutput("add --yes", "node", "shutdown", "--all")
	s.expectNoEvent("node.power")
	s.must(s.workload.AwaitAcknowledged(s.ctx, time.Now(), 5*minOps))
	s.runNodeCommand("shutdown_ms", "shutdown", "--all", "--yes")

	for _, m := range s.cluster.Machines {
		s.awaitOff(m)
	}

	s.workload.Seal()
	s.expectEvent("authority.released")
	s.expectNoEvent("metadata.master-answering")
	s.expectNoEvent("metadata.master-killed")

	s.powerOn(s.cluster.Machines...)
	s.awaitHealthy()

	// The client got errors when its own node stopped, which checkNoLoss does not accept.
	result, err := s.workload.Check(s.ctx, s.reader())
	s.must(err)

	if len(result.Lost)+len(result.Altered)+len(result.Undone) > 0 {
		s.Errorf("lost %v, altered %v, undone %v", result.Lost, result.Altered, result.Undone)
	}

	s.result.Figures["acknowledged_before_shutdown"] = result.Acknowledged

	s.startWorkload(s.active)
	s.checkNoLoss()
}
