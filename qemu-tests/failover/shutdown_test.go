//go:build vm

package failover

import (
	"strings"
	"time"

	"antler/qemu-tests/lab"
)

// checkNoLeftoverProcesses checks that antlerd stopped all its processes during shutdown. A leftover process keeps
// file systems busy, and systemd waits for it.
func (s *scenario) checkNoLeftoverProcesses(m *lab.Machine) {
	s.Helper()

	for _, line := range m.Console().Lines(s.marks[m.Name]) {
		if strings.Contains(line.Text, "Waiting for process") {
			s.Errorf("a process delayed the shutdown of %s: %s", m.Name, line.Text)
		}
	}
}

// checkDemotedBefore checks that the machine demoted its replica before it powered off.
func (s *scenario) checkDemotedBefore(m *lab.Machine, off time.Time) {
	s.Helper()

	for _, event := range s.cluster.EventsSince(s.marks, s.began) {
		if event.Node == m.Name && event.Kind == "replication.demoted" && event.Time.Before(off) {
			return
		}
	}

	s.Errorf("%s powered off without handing over", m.Name)
}
