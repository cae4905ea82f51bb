//go:build vm

package failover

import (
	"fmt"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// replicaStates are what a hand can leave the two replicas in: a command to drbdadm on either
// side or both, and what DRBD says there of the state that is meant. Split brain, which needs a
// person, is below and in `make test-recovery`; a side without power is in most tests.
var replicaStates = []struct {
	name             string
	serving, standby string
	told, toldThere  string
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
	s := begin(t, "whatever state a hand leaves DRBD in, the replicas find together again, and nothing is lost")

	for _, state := range replicaStates {
		s.serving = s.served()
		sides := []replicaSide{{s.serving, state.serving, state.told}, {s.otherReplica(), state.standby, state.toldThere}}

		s.cluster.Logf("%s (%s serves)", state.name, s.serving.Name)

		for _, side := range sides {
			s.run(side.machine, "(drbdsetup events2 > /run/drbd.events 2>&1 & echo $! > /run/drbd.pid); echo begun")
		}

		from := time.Now()

		for _, side := range sides {
			if side.command != "" {
				s.harm(side.machine, fmt.Sprintf("__DRBD_NODE__=%s drbdadm -c /run/antler/drbd/meta.res %s meta", side.machine.Name, side.command))
			}
		}

		s.goesOn(from, gapPowerCut)

		for _, side := range sides {
			if s.run(side.machine, fmt.Sprintf("kill $(cat /run/drbd.pid); grep -c '%s' /run/drbd.events", side.told)) == "0" {
				s.Errorf("%s: DRBD on %s never told of %q", state.name, side.machine.Name, side.told)
			}
		}

		// It can't be told from a disk that fails, after which a person is asked to restart the node.
		for _, side := range sides {
			if side.command == detach {
				_, _ = s.shutDown(side.machine)
				s.powerOn(side.machine)
			}
		}

		s.healthy()
	}

	s.result.Figures["states"] = len(replicaStates)
	s.nothingLost()
}

// Primary/Unknown on both sides, and both StandAlone once they have met again.
func TestPlannedForcedPromotion(t *testing.T) {
	s := begin(t, "a replica that a hand makes primary beside the one that serves never serves, and stays apart until a person decides")
	other := s.otherReplica()

	cut := s.cut(s.serving, other)
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_OUTDATED", other.Name))
	s.harm(other, "drbdsetup primary 0 --force")
	s.cluster.Switch.HealAll()

	s.must(s.cluster.AwaitSplitBrain(s.ctx))
	s.goesOn(cut, gapPowerCut)
	s.servedBy(s.serving)
	s.neverSaw("metadata.mounted")
	s.neverSaw("replication.resync-started")

	s.cluster.Logf("%s", s.says("--discard "+other.Name, "replication", "resolve", "--keep", s.serving.Name))
	s.says("", "replication", "resolve", "--keep", s.serving.Name, "--discard", other.Name, "--reason", "a hand has slipped")
	s.must(s.cluster.AwaitSettled(s.ctx))
	s.says(other.Name+"/backup-replica-", "metadata", "sources")

	// It has all that was acknowledged without it.
	s.switchOver()
	s.servedBy(other)
	s.nothingLost()
}

// Cut off from both others the serving node freezes, loses its lease, and lets go of its disk
// to get out of the primary role. The peer may come back in just that moment.
func TestPlannedPeerIsBackWhileTheDiskIsLetGo(t *testing.T) {
	s := begin(t, "a peer that comes back while the serving node lets go of its disk is no split brain")

	witness := s.cluster.Machine("n3")
	at := s.cut(s.serving, s.otherReplica(), witness)
	s.cut(s.otherReplica(), witness)

	for len(s.told("replication.broken-off")) == 0 {
		s.must(s.ctx.Err())
		time.Sleep(20 * time.Millisecond)
	}

	s.cluster.Switch.HealAll()
	s.comesBack(at)
	s.healthy()
	s.neverSaw("replication.split-brain")
	s.nothingLost()
}

// detach has DRBD let go of the disk.
const detach = "detach --force"

type replicaSide struct {
	machine       *lab.Machine
	command, told string
}
