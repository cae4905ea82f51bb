//go:build vm

package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	antlerv1 "antler/api/antler/v1"
	"antler/qemu-tests/lab"
)

// These tests change the cluster's membership and addresses, so they must run after all tests that expect three
// machines. go test runs files in the order of their names.

func TestPlannedVotersMore(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "three voters become five without an outage, and any two of them may then fail")
	defer s.doubleTimeout()()

	s.ensureFiveVoters()
	s.checkNoOutage()

	// With three voters, losing two nodes would lose the quorum.
	witness := s.cluster.Machine("n4")
	s.powerCut(s.otherReplica())
	cut := s.powerCut(witness)
	s.awaitService(cut, gapPowerCut)
	s.expectActive(s.active)
	s.powerOn(s.otherReplica(), witness)
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestPlannedVotersFewer(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "five voters become three without an outage, and one of them may then fail along with both former voters")
	defer s.doubleTimeout()()

	s.ensureFiveVoters()

	stay, first, second := s.cluster.Machines[:3], s.cluster.Machine("n4"), s.cluster.Machine("n5")
	s.must(s.cluster.RemoveVotes(first, second))
	s.applyConfig(stay...)
	s.changeVoters(nil, []string{"n4", "n5"})
	s.applyConfig(first, second)
	s.awaitHealthy()
	s.checkNoOutage()

	// With five voters, the two remaining nodes would have no quorum.
	s.powerCut(first)
	s.powerCut(second)
	cut := s.powerCut(s.otherReplica())
	s.awaitService(cut, gapPowerCut)
	s.expectActive(s.active)
	s.powerOn(first, second, s.otherReplica())
	s.awaitHealthy()
	s.checkNoLoss()
}

func TestPlannedAddressChanges(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a node changes its address without an outage, and can become active at the new address")
	defer s.doubleTimeout()()

	m := s.otherReplica()
	old, other := netip.MustParsePrefix("10.77.0.1"+m.Name[1:]+"/24"), netip.MustParsePrefix("10.77.0.20/24")
	ipv6 := netip.MustParsePrefix("fd77::1" + m.Name[1:] + "/64")

	// The node keeps both addresses until all other nodes know the new one.
	s.must(s.cluster.SetAddress(m, old, old, other, ipv6))
	s.applyConfig(m)
	s.must(s.cluster.SetAddress(m, other, old, other, ipv6))
	s.applyConfig(s.cluster.Machines...)
	s.must(s.cluster.SetAddress(m, other, other, ipv6))
	s.applyConfig(m)
	s.checkFailoverAfterChange(m)
}

func TestPlannedReplicaDiskReplaced(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a replica disk is replaced by one with a different device name without an outage, and the node can serve from it")
	defer s.doubleTimeout()()

	m := s.otherReplica()

	s.powerCut(m)
	s.must(s.cluster.NewReplicaDisk(m, "another"))
	s.powerOn(m)
	s.awaitReplica(m, "a missing device", func(r replicaStatus) bool { return r.Phase == "missing" })
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_FAILED", m.Name))
	s.configure(m, "node", "configure", "--force", s.cluster.ConfigFile(m.Name))
	s.checkFailoverAfterChange(m)
}

func TestPlannedReplicaMoves(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "a replica moves to another node, which takes over when its peer loses power")
	defer s.doubleTimeout()()

	from, to := s.otherReplica(), s.cluster.Machine("n3")

	s.moveWorkload(s.active)
	s.shutDown(to)
	s.must(s.cluster.MoveReplica(from, to))
	s.powerOn(to)
	s.must(s.cluster.AwaitNodeHealthy(s.ctx, to.Name))

	s.applyConfig(to, s.active)

	for _, args := range [][]string{{"replication", "move"}, {"replication", "move", "--apply", "--reason", from.Name + " is retired"}} {
		var move antlerv1.MoveReplicaResponse

		s.runJSON(&move, args...)

		if move.GetFrom() != from.Name || move.GetTo() != to.Name || move.GetDone() != slices.Contains(args, "--apply") {
			s.Errorf("antlerctl %v: want a move from %s to %s, got %v", args, from.Name, to.Name, &move)
		}
	}

	// Earlier tests may have added nodes, and status warns until all nodes have the same cluster section.
	s.applyConfig(append(slices.Clone(s.cluster.Machines[3:]), from)...)
	s.awaitHealthy()
	s.checkNoOutage()
	s.checkNoLoss()

	s.startWorkload(from)

	cut := s.powerCut(s.active)
	s.awaitService(cut, gapPowerCut)
	s.expectActive(to)
	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}

// This test must run last, because it does not restore the original address.
func TestPlannedFloatingAddressChanges(t *testing.T) {
	onlyDRBD(t)

	s := begin(t, "changing the floating address requires --force and loses nothing, and the new address follows the master")
	defer s.doubleTimeout()()

	const other = "10.77.0.9/24"

	s.stopWorkload()
	s.must(s.cluster.SetFloatingAddress(netip.MustParsePrefix(other)))

	args := []string{"node", "configure"}
	for _, m := range s.cluster.Machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	if err := s.cli().RunJSON(s.ctx, new(any), args...); lab.ErrorReason(err) != "FLOATING_ADDRESS_CHANGES" {
		s.must(fmt.Errorf("without --force: want the reason FLOATING_ADDRESS_CHANGES, got: %s", fmt.Sprint(err)))
	}

	s.configure(s.active, append(args, "--force")...)
	s.awaitHealthy()
	s.checkNoLoss()

	s.active = s.awaitActive()
	s.startWorkload(s.cluster.Machine("n3"))
	s.awaitService(s.switchover(), gapSwitchover)
	s.expectActive(s.otherReplica())
	s.run(s.otherReplica(), "ip -4 -o address | grep -F ' "+other+" '")
	s.checkNoLoss()
}

// checkFailoverAfterChange checks that reconfiguring the machine caused no outage, and that the machine takes over
// when the active node loses power.
func (s *scenario) checkFailoverAfterChange(m *lab.Machine) {
	s.Helper()
	s.awaitHealthy()
	s.checkNoOutage()

	cut := s.powerCut(s.active)
	s.awaitService(cut, gapPowerCut)
	s.expectActive(m)
	s.powerOn(s.active)
	s.awaitHealthy()
	s.checkNoLoss()
}

// doubleTimeout gives the scenario twice the usual timeout.
func (s *scenario) doubleTimeout() (end context.CancelFunc) {
	s.ctx, end = context.WithTimeout(s.Context(), 2*timeout)

	return end
}

// ensureFiveVoters grows the cluster to five voters, unless it already has five machines.
func (s *scenario) ensureFiveVoters() {
	if len(s.cluster.Machines) == 5 {
		return
	}

	three := s.cluster.Machines

	s.must(s.cluster.AddWitnesses(s.ctx, "n4", "n5"))
	s.applyConfig(three...)
	s.powerOn(s.cluster.Machine("n4"), s.cluster.Machine("n5"))
	s.must(s.cluster.AwaitProblem(s.ctx, "AUTHORITY_FAILED", lab.AnyNode, "antlerctl voters"))

	s.changeVoters([]string{"n4", "n5"}, nil)
	s.awaitHealthy()
}

// changeVoters previews and then applies a change of voters, in which exactly these nodes must join and leave.
func (s *scenario) changeVoters(join, leave []string) {
	s.Helper()

	for _, args := range [][]string{{"voters"}, {"voters", "--apply", "--reason", "a test"}} {
		var change antlerv1.ChangeVotersResponse

		s.runJSON(&change, args...)

		if !slices.Equal(change.GetJoin(), join) || !slices.Equal(change.GetLeave(), leave) || change.GetDone() != slices.Contains(args, "--apply") {
			s.Errorf("antlerctl %v: want %v to join and %v to leave, got %v", args, join, leave, &change)
		}
	}
}

// configure runs an `antlerctl node configure` command, which must change the configuration of m.
func (s *scenario) configure(m *lab.Machine, args ...string) {
	s.Helper()

	output, err := s.antlerctl(append(args, "-o", "json")...)
	s.must(err)

	for decoder := json.NewDecoder(strings.NewReader(output)); decoder.More(); {
		var result struct {
			Node    string `json:"node"`
			Changed bool   `json:"changed"`
		}

		s.must(decoder.Decode(&result))

		if result.Node == m.Name && result.Changed {
			return
		}
	}

	s.Errorf("antlerctl %v did not change the configuration of %s: %s", args, m.Name, output)
}

// applyConfig applies the regenerated configuration to the machines.
func (s *scenario) applyConfig(machines ...*lab.Machine) {
	s.Helper()

	args := []string{"node", "configure"}
	for _, m := range machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	for _, m := range machines {
		s.cluster.Logf("%s: applying the new configuration", m.Name)
	}

	s.configure(machines[len(machines)-1], args...)
}
