//go:build vm

package faults

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/constants"
	"antler/qemu-tests/lab"
)

// commandTimeout limits a console command. A machine that is off or hung never responds.
const commandTimeout = 20 * time.Second

// slowFlush is the duration of each flush of a slow disk, as of a worn SD card.
const slowFlush = 200 * time.Millisecond

// findFollower saves the process ID of the follower, which changes its name if it is promoted. A cluster is healthy
// before a follower has restarted, so the command waits for one.
const findFollower = "for i in $(seq 90); do (" + lab.StandbyPIDs + ") > /run/follower.pid && break; sleep 0.2; done; "

// needsRunningNode reports whether the fault affects only machines that are powered on. The other kinds end a fault,
// wait, or apply to a link.
func (f Fault) needsRunningNode() bool {
	return !slices.Contains([]Kind{
		Switchover, Activate, PowerOn, Heal, AwaitVoteLost, AwaitActive, ExpectOutage, AwaitHealthy, AwaitVerified, AwaitMismatch, AwaitVerifying, AwaitWrites,
		LinkCut, OneWay, Isolated, Flapping, Delay, Loss, HeavyLoss, Reorder,
	}, f.Kind)
}

// inject injects the fault and returns a function that heals it.
func (r *run) inject(f Fault, roles map[Role]*lab.Machine) (heal func()) {
	on := make([]*lab.Machine, len(f.On))
	for i, role := range f.On {
		on[i] = roles[role]
	}

	noop := func() {}

	switch f.Kind {
	case PowerCut:
		for _, m := range on {
			r.powerCut(m)
		}
	case LinkCut:
		return r.link(on, true, lab.Rule{Cut: true})
	case OneWay:
		return r.link(on, false, lab.Rule{Cut: true})
	case Delay:
		return r.link(on, true, lab.Rule{Delay: 200 * time.Millisecond})
	case Loss:
		return r.link(on, true, lab.Rule{Drop: 0.2})
	case HeavyLoss:
		return r.link(on, true, lab.Rule{Drop: 0.5})
	case Reorder:
		return r.link(on, true, lab.Rule{Jitter: 20 * time.Millisecond, Duplicate: 0.1})
	case Isolated:
		others := r.cluster.Others(on[0])
		r.cluster.Switch.Cut(on[0].Name, others...)

		return func() { r.cluster.Switch.Heal(on[0].Name, others...) }
	case Flapping:
		r.flap(on[0])
	case MasterKilled:
		r.runFault(on[0], lab.SignalMaster("KILL"))
	case MasterStopped:
		// The test never resumes the process: antlerd replaces it.
		r.runFault(on[0], lab.SignalMaster("STOP"))
	case MasterOOM:
		r.runFault(on[0], "all=$("+lab.MasterPIDs+") && for p in $all; do echo 1000 > /proc/$p/oom_score_adj; done && echo f > /proc/sysrq-trigger")
	case ChunkserverKilled:
		r.runFault(on[0], "kill -KILL $(pidof mfschunkserver)")
	case AntlerdKilled:
		r.runFault(on[0], "kill -KILL $(pidof antlerd)")
	case ContainerdKilled:
		r.runFault(on[0], "kill -KILL $(pidof containerd)")
	case ChunkserverStopped:
		return r.stopProcess(on[0], "mfschunkserver")
	case AntlerdStopped:
		if r.setup.Raft {
			return r.stopRaftVoter(on[0])
		}

		heal = r.stopProcess(on[0], "antlerd")
		r.awaitSelfFence(on[0])

		return heal
	case ContainerdStopped:
		return r.stopProcess(on[0], "containerd")
	case FollowerKilled:
		r.runFault(on[0], findFollower+"kill -KILL $(cat /run/follower.pid)")
	case FollowerStopped:
		r.runFault(on[0], findFollower+"kill -STOP $(cat /run/follower.pid)")

		return func() { r.runFault(on[0], "kill -CONT $(cat /run/follower.pid) || true") }
	case MetaloggerKilled:
		r.runFault(on[0], "kill -KILL $(pidof mfsmetalogger)")
	case MetaloggerStopped:
		return r.stopProcess(on[0], "mfsmetalogger")
	case MountKilled:
		r.killMounts(on[0])
	case MountStopped:
		return r.stopProcess(on[0], "mfsmount")
	case Paused:
		r.pause(on[0], time.Second)
	case PausedLong:
		r.pause(on[0], 10*time.Second)
	case PausedMinute:
		r.pause(on[0], time.Minute)
	case Switchover:
		go r.switchover(on[0].Name)
	default:
		return r.injectStep(f.Kind, on)
	}

	return noop
}

// injectStep handles the kinds that are steps of a sequence rather than faults, and passes the rest to injectDisk.
func (r *run) injectStep(kind Kind, on []*lab.Machine) (heal func()) {
	switch kind {
	case Activate:
		if err := r.activate(on[0]); err != nil {
			r.Errorf("%v", err)
		}
	case AwaitVoteLost:
		r.awaitVoteLost(on[0])
	case PowerOn:
		r.start(on)
	case Heal:
		if len(on) == 0 {
			r.cluster.Switch.HealAll()
		} else {
			r.link(on, true, lab.Rule{})
		}
	case AwaitActive:
		r.awaitActive()
	case ExpectOutage:
		r.expectOutage()
	case AwaitHealthy:
		r.settle("the earlier faults")
	case AwaitVerified:
		r.awaitVerified()
	case AwaitMismatch:
		r.requiredMismatches, r.optionalMismatches = r.requiredMismatches+1, r.optionalMismatches-1
		r.awaitMismatch()
	case AwaitVerifying:
		r.awaitVerifying()
	case AwaitWrites:
		r.awaitWrites()
	default:
		return r.injectDisk(kind, on[0])
	}

	return func() {}
}

// injectDisk injects disk and clock faults.
func (r *run) injectDisk(kind Kind, m *lab.Machine) (heal func()) {
	switch kind {
	case DiskStalled:
		return r.stall(m)
	case WriteErrors:
		return r.breakDisk(m, "write")
	case ReadErrors:
		return r.breakDisk(m, "read")
	case DiskSlow:
		require.NoError(r, m.SlowFlushes(slowFlush))

		return func() { require.NoError(r, m.SlowFlushes(0)) }
	case LogTorn, LogCorrupted, ChangelogTorn, ChangelogCorrupted, StoreDamaged, StoreEmptied:
		r.injectDamage(kind, m)
	case DiskLies:
		// Check the earlier mismatches now, so that this disk does not excuse them.
		if err := r.checkMismatches(map[string]any{}); err != nil {
			r.Errorf("%v", err)
		}

		r.requiredMismatches, r.optionalMismatches, r.mismatchesSince = 0, 1, time.Now()

		if err := m.LieAboutFlushes("replica"); err != nil {
			r.Fatalf("%v", err)
		}
	case DiskReplaced:
		r.powerCut(m)

		if err := r.cluster.ReplaceDisk(m, "replica", replicaSize); err != nil {
			r.Fatalf("%v", err)
		}

		// With the raft engine, the disk held the voter's store.
		if r.setup.Raft {
			r.damaged = m
		}
	case ClockLost:
		m.NoClock = true

		r.powerCut(m)
	case DiskFull:
		return r.fill(m)
	case ClockAhead:
		r.stepClock(m, 36*time.Hour)
	case ClockBehind:
		r.stepClock(m, -36*time.Hour)
	default:
		r.Fatalf("unknown fault kind %q", kind)
	}

	return func() {}
}

// switchover requests a switchover without waiting for an online verify. It may fail, because the round cuts the power
// of its machines.
func (r *run) switchover(target string) {
	err := r.cluster.SwitchoverNow(r.ctx, r.cluster.Machine("n3"), target)
	if err != nil {
		r.cluster.Logf("the switchover to %s returned an error: %v", target, err)
	}
}

// breakDisk makes the replica disk fail all requests of that kind until the machine is rebooted, which is what an
// operator who trusts the disk would do.
func (r *run) breakDisk(m *lab.Machine, requests string) (heal func()) {
	if err := m.BreakDisk("replica", requests); err != nil {
		r.Fatalf("%v", err)
	}

	if requests == "read" {
		// mfsmaster has its data in memory and a standby reads nothing, so start an online verify to cause reads.
		// antlerd may already be running one.
		r.runFault(m, "for i in 1 2 3 4 5; do "+verifyCommand(m)+" && break; sleep 1; done; true")
	}

	return func() { r.powerCut(m) }
}

// fill uses up all free space in the replica's file system. Freeing the space requires it to be mounted.
func (r *run) fill(m *lab.Machine) (heal func()) {
	const meta = constants.MetadataPath

	// fallocate leaves 1 MiB for its own overhead, and cat fills the rest.
	r.runFault(m, "fallocate -l $(( $(stat -f -c '%a * %S' "+meta+") - 1048576 )) "+meta+"/fill; ! cat /dev/zero >> "+meta+"/fill")

	return func() {
		for _, m := range r.cluster.Machines {
			r.runFault(m, "rm -f "+meta+"/fill")
		}
	}
}

// stepClock steps the machine's clock. The test never corrects it: that is left to the cluster.
func (r *run) stepClock(m *lab.Machine, by time.Duration) {
	r.runFault(m, fmt.Sprintf("date -u -s @$(( $(date +%%s) + %d ))", int(by.Seconds())))
}

// powerCut cuts the machine's power, and retires the client that ran on it.
func (r *run) powerCut(m *lab.Machine) {
	if !m.On() {
		return
	}

	r.cluster.PowerCut(m)
	r.retireClient(m)
}

func (r *run) link(ends []*lab.Machine, both bool, rule lab.Rule) (heal func()) {
	set := func(rule lab.Rule) {
		r.cluster.Switch.Set(lab.Link{From: ends[0].Name, To: ends[1].Name}, rule)

		if both {
			r.cluster.Switch.Set(lab.Link{From: ends[1].Name, To: ends[0].Name}, rule)
		}
	}

	set(rule)

	return func() { set(lab.Rule{}) }
}

// verifyCommand returns the command that starts an online verify of the whole replica.
func verifyCommand(m *lab.Machine) string {
	return "__DRBD_NODE__=" + m.Name + " drbdadm -c /run/antler/drbd/meta.res -- --start=0 verify meta"
}

// runFault runs a command that causes a fault. After an earlier fault it may have no target, because the machine is
// off or the process is still starting.
func (r *run) runFault(m *lab.Machine, command string) {
	if !m.On() {
		return
	}

	ctx, cancel := context.WithTimeout(r.ctx, commandTimeout)
	defer cancel()

	_, err := m.Console().Run(ctx, command)

	switch {
	case err != nil && r.healthy:
		r.Fatalf("%s: fault not injected: %v", m.Name, err)
	case err != nil:
		r.cluster.Logf("%s: fault not injected: %v", m.Name, err)
		r.missed++
	}
}

// stopProcess sends SIGSTOP to the program's processes. They may be replaced, or the machine reset, before they are
// resumed.
func (r *run) stopProcess(m *lab.Machine, program string) (heal func()) {
	r.runFault(m, "kill -STOP $(pidof "+program+")")

	return func() { r.runFault(m, "kill -CONT $(pidof "+program+") || true") }
}

func (r *run) pause(m *lab.Machine, d time.Duration) {
	if !m.On() {
		return
	}

	// The clock of a paused machine stops, so after it resumes, its master's responses are as stale as its lease.
	// A native machine loses even a short lease, and reports that only when it resumes.
	if d > time.Second || r.setup.Native {
		r.cluster.MarkSuspended(m)
	}

	if err := m.Pause(); err != nil {
		r.Fatalf("%v", err)
	}

	r.sleep(d)

	if err := m.Resume(); err != nil {
		r.Fatalf("%v", err)
	}
}

func (r *run) stall(m *lab.Machine) (heal func()) {
	if !m.On() {
		return func() {}
	}

	if err := m.StallDisk("replica", true); err != nil {
		r.Fatalf("%v", err)
	}

	return func() {
		// A power cut has already removed the I/O limit.
		if !m.On() {
			return
		}

		if err := m.StallDisk("replica", false); err != nil {
			r.Fatalf("%v", err)
		}
	}
}

// killMounts stops the machine's client, and kills its mounts. The next client needs them back.
func (r *run) killMounts(m *lab.Machine) {
	if w := r.working[m.Name]; w != nil {
		r.stopClient(w)
	}

	r.runFault(m, "kill -KILL $(pidof mfsmount)")
}
