package lab

import (
	"fmt"
	"slices"

	"antler/api/config"
)

// MasterOverlaps returns the violations of "never two masters at a time" in the cluster's lifetime.
func (c *Cluster) MasterOverlaps() []string {
	_, intervals := c.servingIntervals()

	return Overlaps(intervals)
}

// LastServed returns the last interval in which the machine's master could accept writes, and false if there is none.
func (c *Cluster) LastServed(m *Machine) (Interval, bool) {
	intervals := ServingIntervals(c.eventsOf(m))
	if len(intervals) == 0 {
		return Interval{}, false
	}

	return intervals[len(intervals)-1], true
}

// OwnerOverlaps returns the cases in the cluster's lifetime in which two nodes had the metadata mounted, or held the
// floating address, at the same time.
func (c *Cluster) OwnerOverlaps() []string {
	var events [][]Event
	for _, m := range c.Machines {
		// With the raft engine each node mounts a directory of its own, so only the address is exclusive.
		events = append(events, slices.DeleteFunc(c.eventsOf(m), func(e Event) bool {
			return c.Engine == config.ReplicationRaft && e.Kind == "metadata.mounted"
		}))
	}

	return OwnerOverlaps(events...)
}

// KernelFaults returns the console lines of all kernel panics, oopses and warnings in the cluster's lifetime. Without
// this check they would go unnoticed: a machine that reboots looks healthy again a minute later.
func (c *Cluster) KernelFaults() []string {
	var out []string

	for _, m := range c.Machines {
		for _, line := range m.console.Lines(0) {
			if kernelFault(line.Text) {
				out = append(out, fmt.Sprintf("%s %s: %s", line.At.Format("15:04:05.000"), m.Name, line.Text))
			}
		}
	}

	return out
}

// LateStops returns the masters in the cluster's lifetime that outlived their epoch.
func (c *Cluster) LateStops() []string { return LateStops(c.servingIntervals()) }

func (c *Cluster) servingIntervals() (all []Event, intervals []Interval) {
	for _, m := range c.Machines {
		events := c.eventsOf(m)
		all = append(all, events...)
		intervals = append(intervals, ServingIntervals(events)...)
	}

	return all, intervals
}

// eventsOf returns a machine's events since the last reinstall, including the lab's own, in order.
func (c *Cluster) eventsOf(m *Machine) []Event {
	events := slices.Concat(removeConsoleDelay(m.console.Events(0)), m.console.resets(0, m.Name), c.labEvents[m.Name])
	sortEvents(events)

	return slices.DeleteFunc(events, func(e Event) bool { return e.Time.Before(c.reinstalled) })
}
