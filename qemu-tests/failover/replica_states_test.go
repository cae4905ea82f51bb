//go:build vm

package failover

import (
	"fmt"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// replicaStates are the states in which an operator can leave the two replicas. Each has a drbdadm command for one
// side or both, and the DRBD event that each side must report. Split brain needs an operator to resolve it, and is
// tested below and in `make test-recovery`. Most other tests cover a side that is powered off.
var replicaStates = []struct {
	name                    string
	active, standby         string
	wantActive, wantStandby string
}{
	{"Primary StandAlone, Secondary WFConnection", "disconnect", "", "connection:StandAlone", "connection:Connecting"},
	{"Primary WFConnection, Secondary StandAlone", "", "disconnect", "connection:Connecting", "connection:StandAlone"},
	{"both StandAlone", "disconnect", "disconnect", "connection:StandAlone", "connection:StandAlone"},
	{"Primary Diskless", detach, "", "disk:Diskless", "peer-disk:Diskless"},
	{"Secondary Diskless", "", detach, "peer-disk:Diskless", "disk:Diskless"},
	{"Secondary not configured", "", "down", "connection:Connecting", "destroy resource"},
	{"Secondary Inconsistent", "", "invalidate", "peer-disk:Inconsistent", "disk:Inconsistent"},
}

func TestPlannedReplicaStates(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "the replicas reconnect from any state that an operator leaves DRBD in, and nothing is lost")

	for _, state := range replicaStates {
		s.active = s.awaitActive()
		sides := []replicaSide{{s.active, state.active, state.wantActive}, {s.otherReplica(), state.standby, state.wantStandby}}

		s.cluster.Logf("%s (%s is active)", state.name, s.active.Name)

		for _, side := range sides {
			s.run(side.machine, "(drbdsetup events2 > /run/drbd.events 2>&1 & echo $! > /run/drbd.pid); echo begun")
		}

		from := time.Now()

		for _, side := range sides {
			if side.command != "" {
				s.inject(side.machine, fmt.Sprintf("__DRBD_NODE__=%s drbdadm -c /run/antler/drbd/meta.res %s meta", side.machine.Name, side.command))
			}
		}

		s.awaitService(from, gapPowerCut)

		for _, side := range sides {
			if s.run(side.machine, fmt.Sprintf("kill $(cat /run/drbd.pid); grep -c '%s' /run/drbd.events", side.want)) == "0" {
				s.Errorf("%s: DRBD on %s never reported %q", state.name, side.machine.Name, side.want)
			}
		}

		// A manual detach is indistinguishable from a disk failure, after which the operator must reboot the node.
		for _, side := range sides {
			if side.command == detach {
				_, _ = s.shutDown(side.machine)
				s.powerOn(side.machine)
			}
		}

		s.awaitHealthy()
	}

	s.result.Figures["states"] = len(replicaStates)
	s.checkNoLoss()
}

// Both sides become Primary/Unknown, and then StandAlone when they reconnect.
func TestPlannedForcedPromotion(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a manually promoted standby never serves, and stays disconnected until the operator resolves the split brain")
	other := s.otherReplica()

	cut := s.cut(s.active, other)
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_OUTDATED", other.Name))
	s.inject(other, "drbdsetup primary 0 --force")
	s.cluster.Switch.HealAll()

	s.must(s.cluster.AwaitSplitBrain(s.ctx))
	s.awaitService(cut, gapPowerCut)
	s.expectActive(s.active)
	s.expectNoEvent("metadata.mounted")
	s.expectNoEvent("replication.resync-started")

	s.cluster.Logf("%s", s.expectOutput("--discard "+other.Name, "replication", "resolve", "--keep", s.active.Name))
	s.expectOutput("", "replication", "resolve", "--keep", s.active.Name, "--discard", other.Name, "--reason", "promoted by mistake")
	s.must(s.cluster.AwaitSettled(s.ctx))
	s.expectOutput(other.Name+"/backup-replica-", "metadata", "sources")

	// The resynced replica has every write that was acknowledged while it was disconnected.
	s.switchover()
	s.expectActive(other)
	s.checkNoLoss()
}

// An isolated active node suspends I/O, loses its lease, and detaches its disk to leave the primary role. The peer may
// reconnect at that moment.
func TestPlannedPeerIsBackWhileTheDiskIsLetGo(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a peer that reconnects while the active node detaches its disk causes no split brain")

	witness := s.third
	at := s.cut(s.active, s.otherReplica(), witness)
	s.cut(s.otherReplica(), witness)

	for len(s.events("replication.broken-off")) == 0 {
		s.must(s.ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}

	s.cluster.Switch.HealAll()
	s.awaitRecovery(at)
	s.awaitHealthy()
	s.expectNoEvent("replication.split-brain")
	s.checkNoLoss()
}

// detach is the drbdadm command that detaches the disk.
const detach = "detach --force"

type replicaSide struct {
	machine       *lab.Machine
	command, want string
}
