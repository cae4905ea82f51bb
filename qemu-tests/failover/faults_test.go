//go:build vm

package failover

import (
	"context"
	"fmt"
	"strings"
	"time"

	"antler/qemu-tests/lab"
	"antler/qemu-tests/lab/history"
)

// inject runs a command that causes a fault on the machine, and returns the time of the fault.
func (s *scenario) inject(m *lab.Machine, command string) time.Time {
	at := time.Now()

	_, err := m.Console().Run(s.ctx, command)
	s.must(err)

	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// run runs a command on the machine and returns the first line of output of its last pipeline.
func (s *scenario) run(m *lab.Machine, command string) string {
	s.Helper()

	// The prefix separates the output from antlerd's events on the same console.
	const mark = "lab-answer: "

	output, err := m.Console().Run(s.ctx, command+" | sed 's/^/"+mark+"/'")
	s.must(err)

	_, answer, found := strings.Cut(output, mark)
	if !found {
		s.must(fmt.Errorf("%s on %s: no output in %q", command, m.Name, output))
	}

	answer, _, _ = strings.Cut(answer, "\n")

	return strings.TrimSpace(answer)
}

// shutDown shuts the machine down gracefully and waits until it is off. It returns the times of the request and of the
// power-off.
func (s *scenario) shutDown(m *lab.Machine) (at, off time.Time) {
	at = s.requestShutdown(m)

	return at, s.awaitOff(m)
}

func (s *scenario) requestShutdown(m *lab.Machine) time.Time {
	at := time.Now()

	// If the shutdown hangs, the lab lists the blocked tasks with a SysRq key that Debian disables by default.
	_, err := m.Console().Run(s.ctx, "{ echo 1 > /proc/sys/kernel/sysrq; } 2>/dev/null; (sleep 1; systemctl poweroff) >/dev/null 2>&1 &")
	s.must(err)

	return at
}

// awaitOff waits at most shutdownTimeout for the machine to power off. A machine that resets instead times out.
func (s *scenario) awaitOff(m *lab.Machine) time.Time {
	ctx, cancel := context.WithTimeout(s.ctx, shutdownTimeout)
	defer cancel()

	began := time.Now()
	err := m.AwaitOff(ctx)
	off := time.Now()

	// After a timeout, the machine could still power off unnoticed.
	s.cluster.PowerCut(m)
	s.must(err)
	s.cluster.Logf("%s: powered off after %.1f s", m.Name, off.Sub(began).Seconds())

	return off
}

func (s *scenario) powerCut(machines ...*lab.Machine) time.Time {
	at := s.cluster.PowerCut(machines...)
	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// cutAllPower cuts the power of every machine, which also ends the workload.
func (s *scenario) cutAllPower() {
	s.faultAt, s.stopped = s.powerCut(s.cluster.Machines...), true
}

// cut cuts the links between the machine and the others, and returns the time of the fault.
func (s *scenario) cut(m *lab.Machine, from ...*lab.Machine) time.Time {
	at := time.Now()

	for _, other := range from {
		s.cluster.Switch.Cut(m.Name, other.Name)
	}

	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// expectAnswer checks the output of a command on the machine, as returned by run.
func (s *scenario) expectAnswer(m *lab.Machine, command, want string) {
	s.Helper()

	if got := s.run(m, command); got != want {
		s.Errorf("%s: %s printed %q, want %q", m.Name, command, got, want)
	}
}

// Output of the agent's lock command: another process holds the locks, or the command acquired them.
const (
	locksHeld  = "flock held fcntl held"
	locksTaken = "flock taken fcntl taken"
)

// acquireLocks starts a process on holder that acquires and keeps the file's locks, and checks that peer cannot
// acquire them. The process ID is in /run/lock.pid.
func (s *scenario) acquireLocks(holder, peer *lab.Machine, file string) {
	s.Helper()

	s.must(peer.MountAgent(s.ctx))
	// The agent finishes its output line once it has requested both locks.
	s.expectAnswer(holder, fmt.Sprintf(": > /run/lock.log; (%s lock %s keep >> /run/lock.log 2>&1 & echo $! > /run/lock.pid); "+
		"until read -r line < /run/lock.log; do sleep 0.2; done; cat /run/lock.log", lab.Agent, file), locksTaken)
	s.expectAnswer(peer, lab.Agent+" lock "+file, locksHeld)
}
