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

// These change who belongs to the cluster, and where. So they come after all tests that
// count on three machines.

func TestPlannedVotersMore(t *testing.T) {
	s := begin(t, "three voters become five, of which any two may go, while service goes on")
	defer s.takeTime()()

	s.fiveVoters()
	s.wentOn()

	// Of three voters none could go on alone.
	witness := s.cluster.Machine("n4")
	s.powerCut(s.otherReplica())
	cut := s.powerCut(witness)
	s.goesOn(cut, gapPowerCut)
	s.servedBy(s.serving)
	s.powerOn(s.otherReplica(), witness)
	s.healthy()
	s.nothingLost()
}

func TestPlannedVotersFewer(t *testing.T) {
	s := begin(t, "five voters become three, of which one may go together with those that were two more, while service goes on")
	defer s.takeTime()()

	s.fiveVoters()

	stay, first, second := s.cluster.Machines[:3], s.cluster.Machine("n4"), s.cluster.Machine("n5")
	s.must(s.cluster.RemoveVotes(first, second))
	s.configures(stay...)
	s.changeVoters(nil, []string{"n4", "n5"})
	s.configures(first, second)
	s.healthy()
	s.wentOn()

	// Of five voters the other two could not go on.
	s.powerCut(first)
	s.powerCut(second)
	cut := s.powerCut(s.otherReplica())
	s.goesOn(cut, gapPowerCut)
	s.servedBy(s.serving)
	s.powerOn(first, second, s.otherReplica())
	s.healthy()
	s.nothingLost()
}

func TestPlannedAddressChanges(t *testing.T) {
	s := begin(t, "a node gets another address while service goes on, and serves there")
	defer s.takeTime()()

	m := s.otherReplica()
	old, other := netip.MustParsePrefix("10.77.0.1"+m.Name[1:]+"/24"), netip.MustParsePrefix("10.77.0.20/24")
	six := netip.MustParsePrefix("fd77::1" + m.Name[1:] + "/64")

	// It has both until all others know.
	s.must(s.cluster.SetAddress(m, old, old, other, six))
	s.configures(m)
	s.must(s.cluster.SetAddress(m, other, old, other, six))
	s.configures(s.cluster.Machines...)
	s.must(s.cluster.SetAddress(m, other, other, six))
	s.configures(m)
	s.changedAndServes(m)
}

func TestPlannedReplicaDiskReplaced(t *testing.T) {
	s := begin(t, "a replica gets another disk, which has another name, while service goes on, and serves from it")
	defer s.takeTime()()

	m := s.otherReplica()

	s.powerCut(m)
	s.must(s.cluster.NewReplicaDisk(m, "another"))
	s.powerOn(m)
	s.awaitReplica(m, "a missing device", func(r replicaStatus) bool { return r.Phase == "missing" })
	s.must(s.cluster.AwaitProblem(s.ctx, "REPLICA_FAILED", m.Name))
	s.configure(m, "node", "configure", "--force", s.cluster.ConfigFile(m.Name))
	s.changedAndServes(m)
}

func TestPlannedReplicaMoves(t *testing.T) {
	s := begin(t, "a replica moves to another node, which serves when its peer loses its power")
	defer s.takeTime()()

	from, to := s.otherReplica(), s.cluster.Machine("n3")

	s.moveWorkload(s.serving)
	s.shutDown(to)
	s.must(s.cluster.MoveReplica(from, to))
	s.powerOn(to)
	s.must(s.cluster.AwaitNodeHealthy(s.ctx, to.Name))

	s.configures(to, s.serving)

	for _, args := range [][]string{{"replication", "move"}, {"replication", "move", "--apply", "--reason", from.Name + " is retired"}} {
		var move antlerv1.MoveReplicaResponse

		s.runJSON(&move, args...)

		if move.GetFrom() != from.Name || move.GetTo() != to.Name || move.GetDone() != slices.Contains(args, "--apply") {
			s.Errorf("antlerctl %v: want a move from %s to %s, got %v", args, from.Name, to.Name, &move)
		}
	}

	s.configures(from)
	s.healthy()
	s.wentOn()
	s.nothingLost()

	s.start(from)

	cut := s.powerCut(s.serving)
	s.goesOn(cut, gapPowerCut)
	s.servedBy(to)
	s.powerOn(s.serving)
	s.healthy()
	s.nothingLost()
}

// The last of all: it doesn't go back.
func TestPlannedFloatingAddressChanges(t *testing.T) {
	s := begin(t, "the floating address is changed only by force, loses nothing, and goes with the master afterwards")
	defer s.takeTime()()

	const other = "10.77.0.9/24"

	s.stop()
	s.must(s.cluster.SetFloatingAddress(netip.MustParsePrefix(other)))

	args := []string{"node", "configure"}
	for _, m := range s.cluster.Machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	if err := s.cli().RunJSON(s.ctx, new(any), args...); lab.ErrorReason(err) != "FLOATING_ADDRESS_CHANGES" {
		s.must(fmt.Errorf("without --force: want the reason FLOATING_ADDRESS_CHANGES, got: %s", fmt.Sprint(err)))
	}

	s.configure(s.serving, append(args, "--force")...)
	s.healthy()
	s.nothingLost()

	s.serving = s.served()
	s.start(s.cluster.Machine("n3"))
	s.goesOn(s.switchOver(), gapSwitchover)
	s.servedBy(s.otherReplica())
	s.run(s.otherReplica(), "ip -4 -o address | grep -F ' "+other+" '")
	s.nothingLost()
}

// changedAndServes: service went on while the machine was changed, and it serves when the other replica loses its power.
func (s *scenario) changedAndServes(m *lab.Machine) {
	s.Helper()
	s.healthy()
	s.wentOn()

	cut := s.powerCut(s.serving)
	s.goesOn(cut, gapPowerCut)
	s.servedBy(m)
	s.powerOn(s.serving)
	s.healthy()
	s.nothingLost()
}

// takeTime gives the scenario twice the usual.
func (s *scenario) takeTime() (end context.CancelFunc) {
	s.ctx, end = context.WithTimeout(s.Context(), 2*timeout)

	return end
}

// fiveVoters has the cluster have them.
func (s *scenario) fiveVoters() {
	if len(s.cluster.Machines) == 5 {
		return
	}

	three := s.cluster.Machines

	s.must(s.cluster.AddWitnesses(s.ctx, "n4", "n5"))
	s.configures(three...)
	s.powerOn(s.cluster.Machine("n4"), s.cluster.Machine("n5"))
	s.must(s.cluster.AwaitProblem(s.ctx, "AUTHORITY_FAILED", lab.AnyNode, "antlerctl voters"))

	s.changeVoters([]string{"n4", "n5"}, nil)
	s.healthy()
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

// configures gives the machines their configuration, which was made anew.
func (s *scenario) configures(machines ...*lab.Machine) {
	s.Helper()

	args := []string{"node", "configure"}
	for _, m := range machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	for _, m := range machines {
		s.cluster.Logf("%s is given its new configuration", m.Name)
	}

	s.configure(machines[len(machines)-1], args...)
}
