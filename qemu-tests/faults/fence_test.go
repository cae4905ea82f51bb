//go:build vm

package faults

import (
	"context"

	"antler/qemu-tests/lab"
)

// awaitAddressExpiry is a command that returns once the machine does not have the floating address.
const awaitAddressExpiry = "while ip -4 -o address | grep -F ' " + lab.FloatingAddress + "/'; do sleep 0.1; done > /dev/null"

// awaitSelfFence waits until the floating address is gone from a machine whose antlerd is stopped. It must expire without
// antlerd's help before another node takes over. mfsmaster must have paused by then.
func (r *run) awaitSelfFence(m *lab.Machine) {
	r.cluster.MarkAntlerdStopped(m)
	r.runFault(m, awaitAddressExpiry)
	r.cluster.MarkSuspended(m)
	r.checkMasterSilent(m)
}

// stopRaftVoter stops antlerd under the raft engine. The kernel counts the floating address's lifetime in whole seconds,
// so a successor may serve before it has expired. The old master must be silent by then.
func (r *run) stopRaftVoter(m *lab.Machine) (heal func()) {
	roles, marks := r.roles(), r.cluster.Marks()

	r.cluster.MarkSuspended(m)
	heal = r.stopProcess(m, "antlerd")

	if r.healthy && m == roles[Active] {
		r.awaitSuccessor(roles, marks, "metadata.master-started")
		r.checkMasterSilent(m)
	}

	r.runFault(m, awaitAddressExpiry)

	return heal
}

// checkMasterSilent fails if the machine's mfsmaster answers a probe.
func (r *run) checkMasterSilent(m *lab.Machine) {
	// The watchdog may reset the machine meanwhile, so only a response counts.
	ctx, cancel := context.WithTimeout(r.ctx, commandTimeout)
	defer cancel()

	if version, err := m.Console().Run(ctx, lab.Agent+" probe 127.0.0.1"); err == nil {
		r.Errorf("%s: mfsmaster still responds without a lease, at metadata version %s", m.Name, version)
	}
}
