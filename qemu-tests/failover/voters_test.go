//go:build vm

package failover

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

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
	s.must(s.cluster.NoVotes(first, second))
	s.configures(stay...)
	s.says("n4, n5", "voters")
	s.says("left", "voters", "--apply", "--reason", "fewer plugs")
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
	s.must(s.cluster.Readdress(m, old, old, other, six))
	s.configures(m)
	s.must(s.cluster.Readdress(m, other, old, other, six))
	s.configures(s.cluster.Machines...)
	s.must(s.cluster.Readdress(m, other, other, six))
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
	s.must(s.cluster.AwaitProblem(s.ctx, "is not there"))
	s.says("the configuration is in force", "node", "configure", "--force", s.cluster.ConfigFile(m.Name))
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
	s.must(s.cluster.AwaitMember(s.ctx, to.Name))

	s.configures(to, s.serving)
	s.says("The one of "+from.Name+" would move to "+to.Name, "replication", "move")
	s.says(to.Name+" is being filled", "replication", "move", "--apply", "--reason", from.Name+" is to go")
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
	s.must(s.cluster.Refloat(netip.MustParsePrefix(other)))

	args := []string{"node", "configure"}
	for _, m := range s.cluster.Machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	if _, err := s.antlerctl(args...); err == nil || !strings.Contains(err.Error(), "node configure --force") {
		s.must(fmt.Errorf("without --force: want to be told of it, and got: %s", fmt.Sprint(err)))
	}

	s.cluster.Say("%s", s.says(s.serving.Name+": the configuration is in force", append(args, "--force")...))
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

	s.must(s.cluster.Witnesses(s.ctx, "n4", "n5"))
	s.configures(three...)
	s.powerOn(s.cluster.Machine("n4"), s.cluster.Machine("n5"))
	s.must(s.cluster.AwaitProblem(s.ctx, "antlerctl voters"))

	s.says("n4, n5", "voters")
	s.says("joined", "voters", "--apply", "--reason", "more plugs to pull")
	s.healthy()
}

// configures gives the machines their configuration, which was made anew.
func (s *scenario) configures(machines ...*lab.Machine) {
	s.Helper()

	args := []string{"node", "configure"}
	for _, m := range machines {
		args = append(args, s.cluster.ConfigFile(m.Name))
	}

	for _, m := range machines {
		s.cluster.Say("%s is given its new configuration", m.Name)
	}

	s.says(machines[len(machines)-1].Name+": the configuration is in force", args...)
}
