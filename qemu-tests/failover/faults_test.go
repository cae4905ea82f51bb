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

// harm types a command that is the fault on the machine, and returns when.
func (s *scenario) harm(m *lab.Machine, command string) time.Time {
	at := time.Now()

	_, err := m.Console().Run(s.ctx, command)
	s.must(err)

	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// run a command on the machine and return the last line that it printed.
func (s *scenario) run(m *lab.Machine, command string) string {
	s.Helper()

	// antlerd's events come on the same console.
	const mark = "lab-answer: "

	output, err := m.Console().Run(s.ctx, command+" | sed 's/^/"+mark+"/'")
	s.must(err)

	_, answer, found := strings.Cut(output, mark)
	if !found {
		s.must(fmt.Errorf("%s on %s: no answer in %q", command, m.Name, output))
	}

	answer, _, _ = strings.Cut(answer, "\n")

	return strings.TrimSpace(answer)
}

// shutDown asks the machine to power off, waits until it has, and returns when
// it was asked and when it was off.
func (s *scenario) shutDown(m *lab.Machine) (at, off time.Time) {
	at = s.askToShutDown(m)

	return at, s.awaitOff(m)
}

func (s *scenario) askToShutDown(m *lab.Machine) time.Time {
	at := time.Now()

	// Should it not go off it is asked what it waits for, by a sysrq key that Debian has off.
	_, err := m.Console().Run(s.ctx, "echo 1 > /proc/sys/kernel/sysrq; (sleep 1; systemctl poweroff) >/dev/null 2>&1 &")
	s.must(err)

	return at
}

// awaitOff waits until the machine is off, and no longer than somebody who
// stands next to it would: one that resets instead never is.
func (s *scenario) awaitOff(m *lab.Machine) time.Time {
	ctx, cancel := context.WithTimeout(s.ctx, shutDownTime)
	defer cancel()

	began := time.Now()
	err := m.AwaitOff(ctx)
	off := time.Now()

	// It may go off a moment later, when nobody looks any more.
	s.cluster.PowerCut(m)
	s.must(err)
	s.cluster.Logf("%s: powered off after %.1f s", m.Name, off.Sub(began).Seconds())

	return off
}

func (s *scenario) powerCut(m *lab.Machine) time.Time {
	at := s.cluster.PowerCut(m)
	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// cut the machine off from others.
func (s *scenario) cut(m *lab.Machine, from ...*lab.Machine) time.Time {
	at := time.Now()

	for _, other := range from {
		s.cluster.Switch.Cut(m.Name, other.Name)
	}

	s.faults = append(s.faults, history.Window{From: at, To: time.Now()})

	return at
}

// answers checks what a command on the machine prints last.
func (s *scenario) answers(m *lab.Machine, command, want string) {
	s.Helper()

	if got := s.run(m, command); got != want {
		s.Errorf("%s: %s answers %q, want %q", m.Name, command, got, want)
	}
}

// What the agent says of a file's locks.
const (
	locksHeld  = "flock held fcntl held"
	locksTaken = "flock taken fcntl taken"
)

// locked has a program on one machine take a file's locks and keep them, and checks that
// another machine can't have them. The program's number is in /run/lock.pid.
func (s *scenario) locked(holder, peer *lab.Machine, file string) {
	s.Helper()

	s.must(peer.MountAgent(s.ctx))
	// It ends its line when it has asked for both.
	s.answers(holder, fmt.Sprintf(": > /run/lock.log; (%s lock %s keep >> /run/lock.log 2>&1 & echo $! > /run/lock.pid); "+
		"until read -r line < /run/lock.log; do sleep 0.2; done; cat /run/lock.log", lab.Agent, file), locksTaken)
	s.answers(peer, lab.Agent+" lock "+file, locksHeld)
}
