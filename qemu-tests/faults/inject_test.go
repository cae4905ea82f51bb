//go:build vm

package faults

import (
	"context"
	"fmt"
	"slices"
	"time"

	"antler/api/constants"
	"antler/qemu-tests/lab"
)

// commandTime is what a command typed at a console gets; a machine that is off or
// hangs has no answer.
const commandTime = 20 * time.Second

// harms: it is for machines that are on. The others end a fault, wait, or are for a link.
func (f Fault) harms() bool {
	return !slices.Contains([]Kind{
		Switchover, PowerOn, Heal, Served, Unserved, Whole, Compared, Differed, Comparing, Written, LinkCut, OneWay, Isolated, Delay, Loss, HeavyLoss, Disorder,
	}, f.Kind)
}

// inject makes the fault and returns what heals it.
func (r *run) inject(f Fault, roles map[Role]*lab.Machine) (heal func()) {
	on := make([]*lab.Machine, len(f.On))
	for i, role := range f.On {
		on[i] = roles[role]
	}

	nothing := func() {}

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
	case Disorder:
		return r.link(on, true, lab.Rule{Jitter: 20 * time.Millisecond, Duplicate: 0.1})
	case Isolated:
		others := r.cluster.Others(on[0])
		r.cluster.Switch.Cut(on[0].Name, others...)

		return func() { r.cluster.Switch.Heal(on[0].Name, others...) }
	case MasterKilled:
		r.harm(on[0], "kill -KILL $(pidof mfsmaster)")
	case MasterStopped:
		// Nobody lets it go on: antlerd replaces it.
		r.harm(on[0], "kill -STOP $(pidof mfsmaster)")
	case MasterOOM:
		r.harm(on[0], "all=$(pidof mfsmaster) && for p in $all; do echo 1000 > /proc/$p/oom_score_adj; done && echo f > /proc/sysrq-trigger")
	case ChunkserverKilled:
		r.harm(on[0], "kill -KILL $(pidof mfschunkserver)")
	case AntlerdKilled:
		r.harm(on[0], "kill -KILL $(pidof antlerd)")
	case ContainerdKilled:
		r.harm(on[0], "kill -KILL $(pidof containerd)")
	case ChunkserverStopped:
		return r.stop(on[0], "mfschunkserver")
	case AntlerdStopped:
		heal = r.stop(on[0], "antlerd")
		r.endsItself(on[0])

		return heal
	case ContainerdStopped:
		return r.stop(on[0], "containerd")
	case Paused:
		r.pause(on[0], time.Second)
	case PausedLong:
		r.pause(on[0], 10*time.Second)
	case PausedMinute:
		r.pause(on[0], time.Minute)
	case Switchover:
		go r.switchover(on[0].Name)
	default:
		return r.injectMore(f.Kind, on)
	}

	return nothing
}

// injectMore has what is no fault by itself.
func (r *run) injectMore(kind Kind, on []*lab.Machine) (heal func()) {
	switch kind {
	case PowerOn:
		r.start(on)
	case Heal:
		if len(on) == 0 {
			r.cluster.Switch.HealAll()
		} else {
			r.link(on, true, lab.Rule{})
		}
	case Served:
		r.awaitServed()
	case Unserved:
		r.neverServed()
	case Whole:
		r.settle("what was before")
	case Compared:
		r.awaitCompared()
	case Differed:
		r.lies, r.mayLie = r.lies+1, r.mayLie-1
		r.awaitDiffered()
	case Comparing:
		r.awaitComparing()
	case Written:
		r.awaitWritten()
	default:
		return r.injectDisk(kind, on[0])
	}

	return func() {}
}

// injectDisk makes the faults of disks and clocks.
func (r *run) injectDisk(kind Kind, m *lab.Machine) (heal func()) {
	switch kind {
	case DiskStalled:
		return r.stall(m)
	case WriteErrors:
		return r.breakDisk(m, "write")
	case ReadErrors:
		return r.breakDisk(m, "read")
	case DiskLies:
		// What was found until now no other disk explains.
		if err := r.differed(map[string]any{}); err != nil {
			r.Errorf("%v", err)
		}

		r.lies, r.mayLie, r.liesFrom = 0, 1, time.Now()

		if err := m.LieAboutFlushes("replica"); err != nil {
			r.Fatalf("%v", err)
		}
	case DiskReplaced:
		r.powerCut(m)

		if err := r.cluster.ReplaceDisk(m, "replica", replicaSize); err != nil {
			r.Fatalf("%v", err)
		}
	case ClockLost:
		m.NoClock = true

		r.powerCut(m)
	case DiskFull:
		return r.fill(m)
	case ClockAhead:
		r.step(m, 36*time.Hour)
	case ClockBehind:
		r.step(m, -36*time.Hour)
	default:
		r.Fatalf("nobody knows how to make the fault %q", kind)
	}

	return func() {}
}

// switchover is asked for, and may fail: its machines lose their power. It comes whether the
// replicas are just being compared or not.
func (r *run) switchover(target string) {
	err := r.cluster.SwitchoverNow(r.ctx, r.cluster.Machine("n3"), target)
	if err != nil {
		r.cluster.Logf("the switchover to %s is told to have failed: %v", target, err)
	}
}

// breakDisk has the replica's disk answer requests of the kind with an error until the
// machine is started again, which is what somebody does who trusts the disk.
func (r *run) breakDisk(m *lab.Machine, requests string) (heal func()) {
	if err := m.BreakDisk("replica", requests); err != nil {
		r.Fatalf("%v", err)
	}

	if requests == "read" {
		// What mfsmaster needs it has in memory, and a standby reads nothing: DRBD compares
		// the replicas, which antlerd may have it do already.
		r.harm(m, "for i in 1 2 3 4 5; do "+compare(m)+" && break; sleep 1; done; true")
	}

	return func() { r.powerCut(m) }
}

// fill leaves nothing of the replica's file system. Who makes room needs it mounted.
func (r *run) fill(m *lab.Machine) (heal func()) {
	const meta = constants.MetadataPath

	// What the first can't have, for what it needs itself, the second takes.
	r.harm(m, "fallocate -l $(( $(stat -f -c '%a * %S' "+meta+") - 1048576 )) "+meta+"/fill; ! cat /dev/zero >> "+meta+"/fill")

	return func() {
		for _, m := range r.cluster.Machines {
			r.harm(m, "rm -f "+meta+"/fill")
		}
	}
}

// step the machine's clock. Whether it is put right nobody but the cluster sees to.
func (r *run) step(m *lab.Machine, by time.Duration) {
	r.harm(m, fmt.Sprintf("date -u -s @$(( $(date +%%s) + %d ))", int(by.Seconds())))
}

// powerCut of a machine also ends the client that is at work there.
func (r *run) powerCut(m *lab.Machine) {
	if !m.On() {
		return
	}

	r.cluster.PowerCut(m)
	r.over(m)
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

// compare is the command that has DRBD compare all of both replicas.
func compare(m *lab.Machine) string {
	return "__DRBD_NODE__=" + m.Name + " drbdadm -c /run/antler/drbd/meta.res -- --start=0 verify meta"
}

// harm types a command that is a fault. After another there may be nothing to harm: the
// machine is off, or the process is just being started.
func (r *run) harm(m *lab.Machine, command string) {
	if !m.On() {
		return
	}

	ctx, cancel := context.WithTimeout(r.ctx, commandTime)
	defer cancel()

	_, err := m.Console().Run(ctx, command)

	switch {
	case err != nil && r.whole:
		r.Fatalf("%s: not done: %v", m.Name, err)
	case err != nil:
		r.cluster.Logf("%s: not done: %v", m.Name, err)
		r.missed++
	}
}

// stop has the processes of a program stand still. Until they go on they may be replaced,
// or the machine reset.
func (r *run) stop(m *lab.Machine, program string) (heal func()) {
	r.harm(m, "kill -STOP $(pidof "+program+")")

	return func() { r.harm(m, "kill -CONT $(pidof "+program+") || true") }
}

// endsItself waits until nothing is left on the machine that another node may have next, though antlerd
// stands still there: it must be gone by itself before that.
func (r *run) endsItself(m *lab.Machine) {
	r.cluster.MarkAntlerdStopped(m)
	r.harm(m, "while pidof mfsmaster || ip -4 -o address | grep -F ' "+lab.FloatingAddress+"/'; do sleep 0.1; done > /dev/null")
	r.cluster.MarkSuspended(m)
}

func (r *run) pause(m *lab.Machine, d time.Duration) {
	if !m.On() {
		return
	}

	// No time passes in the machine: what its master answers when it goes on is as old as its
	// lease.
	if d > time.Second {
		r.cluster.MarkSuspended(m)
	}

	if err := m.Pause(); err != nil {
		r.Fatalf("%v", err)
	}

	r.pass(d)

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
		// With its power it has lost the limit.
		if !m.On() {
			return
		}

		if err := m.StallDisk("replica", false); err != nil {
			r.Fatalf("%v", err)
		}
	}
}
