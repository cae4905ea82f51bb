//go:build vm

package failover

import (
	"fmt"
	"testing"
	"time"

	"antler/qemu-tests/lab"
)

// Limits for the longest gap in client service, under emulation.
const (
	gapPowerCut   = 8 * time.Second
	gapSwitchover = 3 * time.Second
	gapKill       = 3 * time.Second
)

func TestPowerCutOfTheServingNode(t *testing.T) {
	s := begin(t, "acknowledged operations survive a power cut of the active node")

	s.must(s.cluster.AwaitFollower(s.ctx))

	cut := s.powerCut(s.active)
	s.awaitService(cut, gapPowerCut)
	s.expectPromotions(1)

	// All data has a copy on another node, so it must be readable while this node is off.
	s.checkNoLoss()
	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestMasterKilled(t *testing.T) {
	s := begin(t, "a killed mfsmaster is restarted, and nothing is lost")

	killed := s.inject(s.active, lab.SignalMaster("KILL"))
	s.awaitService(killed, gapKill)

	s.awaitHealthy()
	s.checkNoLoss()
}

func TestAntlerdKilled(t *testing.T) {
	s := begin(t, "antlerd is killed on the active node, and nothing is lost")

	killed := s.inject(s.active, "systemctl kill --signal=KILL antlerd")
	s.awaitService(killed, gapPowerCut)

	s.awaitHealthy()
	s.checkNoLoss()
}

// antlerd is stopped until mfsmaster logs that it pauses.
func TestShortStallPausesMaster(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a stall of antlerd that just outlasts the lease pauses mfsmaster, and restarts nothing")

	// The holder's own election would add to the stall.
	s.awaitLeader(s.third)

	const count = "$(grep -c '%s' /run/antler/log/mfsmaster.log)"

	stalled := s.inject(s.active, fmt.Sprintf("p=$(pidof antlerd); a=%[1]s; b=%[2]s; kill -STOP $p; while [ %[1]s = $a ]; do sleep 0.05; done; "+
		"kill -CONT $p; while [ %[2]s = $b ]; do sleep 0.5; done", fmt.Sprintf(count, ": pausing"), fmt.Sprintf(count, ": resuming")))

	s.awaitService(stalled, gapPowerCut)
	s.expectActive(s.active)

	for _, kind := range []string{"authority.lease-lost", "metadata.master-killed", "metadata.master-started"} {
		s.expectNoEvent(kind)
	}

	s.awaitHealthy()
	s.checkNoLoss()
}

func TestMasterUnresponsive(t *testing.T) {
	s := begin(t, "an mfsmaster that runs but does not respond is treated as failed")

	stopped := s.inject(s.active, lab.SignalMaster("STOP"))
	s.awaitService(stopped, gapPowerCut)

	s.awaitHealthy()
	s.checkNoLoss()
}

func TestSwitchoverAndBack(t *testing.T) {
	s := begin(t, "a switchover moves the master to the standby and back")
	from, to := s.active, s.otherReplica()

	// A follower that crashes is replaced. At native speed, that can happen between two reports of the node.
	if !lab.Native() {
		s.must(s.cluster.AwaitFollower(s.ctx))
		s.inject(to, "kill -KILL $("+lab.StandbyPIDs+")")
		s.must(s.cluster.AwaitNoFollower(s.ctx, to))
	}

	for _, step := range []struct{ from, to *lab.Machine }{{from, to}, {to, from}} {
		s.must(s.cluster.AwaitFollower(s.ctx))

		asked := time.Now()

		// A separate test covers the wait for the online verify.
		s.must(s.cluster.SwitchoverNow(s.ctx, step.from, step.to.Name))
		s.awaitService(asked, gapSwitchover)
		s.expectActive(step.to)
		s.awaitHealthy()
	}

	s.expectPromotions(2)
	s.checkNoLoss()
}

func TestActiveNodeIsolated(t *testing.T) {
	s := begin(t, "an isolated active node stops serving before the standby starts")
	old := s.active

	cut := s.cut(old, s.third, s.otherReplica())
	s.awaitService(cut, gapPowerCut)
	s.checkNoOverlap(old, s.awaitSuccessor())

	s.cluster.Switch.Heal(old.Name, s.cluster.Others(old)...)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestWitnessDown(t *testing.T) {
	s := begin(t, "service continues without the witness, or with raft without a standby")
	witness := s.third
	s.moveWorkload(s.otherReplica())
	s.awaitUsualLeader() // the harder case with DRBD: no lease is renewed until a new leader is elected

	cut := s.powerCut(witness)
	s.awaitService(cut, gapPowerCut)
	s.expectActive(s.active)
	s.expectLeaseKept()                        // the property under test: a new leader was elected before the lease expired
	s.expectEvent("chunkservers.disconnected") // so clients did not wait for MooseFS's own timeout

	s.powerOn(witness)
	s.awaitHealthy()
	// With DRBD, a replica node was the leader in the meantime. See TestReplicationLinkCut.
	s.awaitUsualLeader()
	s.checkNoLoss()
}

func TestReplicationLinkCut(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "with the replication link cut, the active node continues and the standby cannot take over")
	peer := s.otherReplica()

	// The standby may have been the leader. The cut link must not be the holder's path to the leader.
	s.awaitLeader(s.third)

	cut := s.cut(s.active, peer)
	s.awaitService(cut, gapPowerCut)
	s.expectActive(s.active)
	s.expectOutdated(peer)
	s.expectEvent("chunkservers.disconnected")

	s.cluster.Switch.Heal(s.active.Name, peer.Name)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestBothReplicasDown(t *testing.T) {
	s := begin(t, "with the active node and a standby down, service stops, nothing is lost, and the cluster recovers automatically")
	peer := s.otherReplica()

	s.powerCut(s.active)
	s.powerCut(peer)
	s.expectOutage(scaled(10 * time.Second))

	back := time.Now()
	s.powerOn(s.active, peer)
	s.awaitRecovery(back)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The active node remains, with an up-to-date replica but without a quorum to renew its lease.
func TestStandbyAndWitnessDown(t *testing.T) {
	s := begin(t, "with all but the active node down, service stops, nothing is lost, and the cluster recovers automatically")
	peer, witness := s.otherReplica(), s.third
	s.moveWorkload(s.active)

	s.powerCut(witness)
	s.powerCut(peer)
	s.expectOutage(scaled(10 * time.Second))

	back := time.Now()
	s.powerOn(peer, witness)
	s.awaitRecovery(back)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The active node is isolated but still running, so it must self-fence. No node has rebooted when the network returns,
// and none may need an operator.
func TestAllNodesIsolated(t *testing.T) {
	s := begin(t, "with all nodes isolated, service stops, nothing is lost, and the cluster recovers automatically")
	s.moveWorkload(s.active) // a client on another node could not reach the master anyway

	s.cut(s.active, s.otherReplica(), s.third)
	s.cut(s.otherReplica(), s.third)
	s.expectOutage(scaled(20 * time.Second))

	back := time.Now()
	s.cluster.Switch.HealAll()
	s.awaitRecovery(back)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestAllNodesLosePower(t *testing.T) {
	s := begin(t, "after a power cut of all nodes under load, the cluster starts by itself and nothing is lost")

	s.cutAllPower()
	s.powerOn(s.cluster.Machines...)
	s.awaitHealthy()
	s.checkNoLoss()
}

// The locks must also hold against clients on other nodes, because the program that owns them relies on that.
func TestLocksSurvivePowerCut(t *testing.T) {
	s := begin(t, "a client keeps its locks across a power cut of the active node, and they are free once it releases them")
	holder, peer := s.third, s.otherReplica()
	file := fmt.Sprintf("%s/locked-%d", s.volume, time.Now().UnixNano())

	s.acquireLocks(holder, peer, file)

	cut := s.powerCut(s.active)
	s.awaitService(cut, gapPowerCut)
	s.expectAnswer(peer, lab.Agent+" lock "+file, locksHeld)

	s.inject(holder, "p=$(cat /run/lock.pid); kill $p; while [ -d /proc/$p ]; do sleep 0.2; done; sleep 1")
	s.expectAnswer(peer, lab.Agent+" lock "+file, locksTaken)

	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}
