package lab

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"antler/qemu-tests/lab/history"
)

// Event is an event as antlerd prints it on the console.
type Event struct {
	Time    time.Time `json:"time"`
	Node    string    `json:"node"`
	Kind    string    `json:"kind"`
	Epoch   uint64    `json:"epoch"`
	Message string    `json:"message"`

	// lag is the host's time of the console line minus the guest's time of the event.
	lag time.Duration
}

const eventPrefix = "antler-event: "

// ParseEvent parses the event in a console line, and reports whether there is one.
func ParseEvent(line string) (Event, bool) {
	_, text, found := strings.Cut(line, eventPrefix)
	if !found {
		return Event{}, false
	}

	var event Event

	err := json.Unmarshal([]byte(text), &event)

	return event, err == nil
}

// Events returns the events on the console from line number from on. Each carries the host's time of its line, because
// the clocks of emulated machines differ. That of a native machine carries its own time.
func (c *Console) Events(from int) []Event {
	var events []Event

	for _, line := range c.Lines(from) {
		event, ok := ParseEvent(line.Text)
		if !ok {
			continue
		}

		if !c.hostClock {
			event.Time, event.lag = line.At, line.At.Sub(event.Time)
		}

		events = append(events, event)
	}

	return events
}

// AwaitEvent waits until the machine's console shows an event of the kind, from line number from on.
func AwaitEvent(ctx context.Context, m *Machine, from int, kind string) error {
	_, err := m.console.Wait(ctx, from, func(line string) bool {
		event, ok := ParseEvent(line)

		return ok && event.Kind == kind
	})
	if err != nil {
		return fmt.Errorf("wait for event %s on %s: %w", kind, m.Name, err)
	}

	return nil
}

// uptimeStamp matches the seconds since boot in a console line of the kernel or of a service.
var uptimeStamp = regexp.MustCompile(`\[ *(\d+\.\d+)\] `)

// consoleLag is how late a busy host may read a console line.
const consoleLag = 10 * time.Second

// resets returns an event for each reboot of the machine, detected by the uptime stamps starting over. The reboot may
// be silent: antlerd's node.fence event may not reach the console in time, and a watchdog reset prints nothing.
func (c *Console) resets(from int, node string) []Event {
	var (
		events []Event
		last   time.Duration
		lastAt time.Time
	)

	// Start at the last stamped line before the mark, which may be the only one of the previous boot.
	lines, begin := c.Lines(0), from
	for begin > 0 && (begin == from || !uptimeStamp.MatchString(lines[begin].Text)) {
		begin--
	}

	for i, line := range lines[begin:] {
		found := uptimeStamp.FindStringSubmatch(line.Text)
		if found == nil {
			continue
		}

		stamp, err := time.ParseDuration(found[1] + "s")
		if err != nil {
			continue
		}

		// Lines can be reordered: the journal's may arrive seconds after their stamps. Such a line implies a boot long
		// before the previous line, and is not a reset.
		started := line.At.Add(-stamp)
		if begin+i >= from && stamp+time.Second < last && started.After(lastAt.Add(-consoleLag)) {
			events = append(events, Event{Time: started, Node: node, Kind: resetKind, Message: "the machine rebooted"})
		}

		last, lastAt = stamp, line.At
	}

	return events
}

// Interval is a period in which a node's master could accept writes, or in which the node held another exclusive
// resource.
type Interval struct {
	Node     string
	Epoch    uint64
	From, To time.Time
}

// ServingIntervals returns the intervals in which a node's master could accept writes, given that node's events in
// order. An interval lasts from the master's start until it is paused, stopped or killed, its replica is demoted, or one
// of nodeLost occurs. A zero To means that the master still serves.
func ServingIntervals(events []Event) []Interval {
	// Either of two events starts an interval, because kernel output may corrupt one of them on the console.
	starts := []string{"metadata.master-started", "metadata.master-answering"}
	stops := slices.Concat(nodeLost, []string{"metadata.master-stopped", "metadata.master-killed", "replication.demoted"})

	// A holder's lease can also be resumed before it has started a master.
	running := false
	events = slices.DeleteFunc(slices.Clone(events), func(e Event) bool {
		running = slices.Contains(starts, e.Kind) || running && !slices.Contains(stops, e.Kind)

		return e.Kind == "authority.resumed" && !running
	})

	return intervals(events, append(starts, "authority.resumed"), append(stops, "authority.paused")...)
}

// nodeLost are the event kinds that end every interval of a node.
var nodeLost = []string{"node.fence", powerCutKind, resetKind, suspendedKind}

// intervals returns the periods from an event with a kind in begins to the next with a kind in ends or nodeLost.
func intervals(events []Event, begins []string, ends ...string) []Interval {
	var (
		found []Interval
		open  *Interval
	)

	for _, event := range events {
		switch {
		case slices.Contains(begins, event.Kind) && open == nil:
			open = &Interval{Node: event.Node, Epoch: event.Epoch, From: event.Time}
		case open != nil && (slices.Contains(ends, event.Kind) || slices.Contains(nodeLost, event.Kind)):
			open.To = event.Time
			found = append(found, *open)
			open = nil
		}
	}

	if open != nil {
		found = append(found, *open)
	}

	return found
}

// Kinds of the lab's own events.
const (
	powerCutKind  = "lab.power-cut"
	resetKind     = "lab.reset"
	suspendedKind = "lab.antlerd-stopped"
	// antlerdStoppedKind is recorded by MarkAntlerdStopped, suspendedKind by MarkSuspended.
	antlerdStoppedKind = "lab.antlerd-stands-still"
)

// Overlaps returns the safety violations in the serving intervals of all nodes: two nodes at the same time, or two
// nodes in the same epoch.
func Overlaps(intervals []Interval) []string {
	var problems []string

	sort.Slice(intervals, func(i, j int) bool { return intervals[i].From.Before(intervals[j].From) })

	for i, a := range intervals {
		for _, b := range intervals[i+1:] {
			if a.Node == b.Node {
				continue
			}

			if a.Epoch == b.Epoch {
				problems = append(problems, fmt.Sprintf("epoch %d was served by %s and by %s", a.Epoch, a.Node, b.Node))
			}

			if a.To.IsZero() || a.To.After(b.From) {
				problems = append(problems, fmt.Sprintf("%s served in epoch %d until %s, %s in epoch %d from %s",
					a.Node, a.Epoch, formatTime(a.To), b.Node, b.Epoch, formatTime(b.From)))
			}
		}
	}

	return problems
}

// exclusiveResources are the resources besides the master that only one node may hold at a time, with the event kinds
// that acquire and release each. A restarted antlerd either removes a floating address that it finds, or emits
// address.added again. A node that has lost its lease begins to unmount just when another can be granted an epoch; DRBD
// keeps it from writing meanwhile.
var exclusiveResources = []struct {
	what, begins string
	ends         []string
}{
	{"had the metadata mounted", "metadata.mounted", []string{"metadata.unmounted", "authority.lease-lost", antlerdStoppedKind}},
	{"had the floating address", "address.added", []string{"address.removed", "node.started"}},
}

// OwnerOverlaps returns the cases in which two nodes held one of exclusiveResources at the same time. Each argument is
// the events of one node, in order.
func OwnerOverlaps(events ...[]Event) []string {
	var problems []string

	for _, resource := range exclusiveResources {
		var all []Interval
		for _, node := range events {
			all = append(all, intervals(node, []string{resource.begins}, resource.ends...)...)
		}

		for _, a := range all {
			for _, b := range all {
				if a.Node != b.Node && a.From.Before(b.From) && (a.To.IsZero() || a.To.After(b.From)) {
					problems = append(problems, fmt.Sprintf("%s %s until %s, %s from %s", a.Node, resource.what, formatTime(a.To), b.Node, formatTime(b.From)))
				}
			}
		}
	}

	return problems
}

// LateStops returns the masters that were still serving when another node was granted a later epoch. The timing table
// guarantees that there are none while antlerd runs. Writes are safe even if there are, because DRBD suspends them.
func LateStops(events []Event, intervals []Interval) []string {
	grants := map[uint64]Event{}

	for _, event := range events {
		// Use the first event: a node emits the grant again after a restart.
		if first, known := grants[event.Epoch]; event.Kind == "authority.granted" && (!known || event.Time.Before(first.Time)) {
			grants[event.Epoch] = event
		}
	}

	var late []string

	for _, grant := range grants {
		for _, s := range intervals {
			over := s.To.Sub(grant.Time)
			if s.Node == grant.Node || s.Epoch >= grant.Epoch || s.From.After(grant.Time) || !s.To.IsZero() && over <= 0 {
				continue
			}

			late = append(late, fmt.Sprintf("epoch %d was granted to %s at %s, while the master of %s ran until %s",
				grant.Epoch, grant.Node, formatTime(grant.Time), s.Node, formatTime(s.To)))
		}
	}

	sort.Strings(late)

	return late
}

func formatTime(t time.Time) string {
	if t.IsZero() {
		return "now"
	}

	return t.Format("15:04:05.000")
}

func sortEvents(events []Event) {
	sort.SliceStable(events, func(i, j int) bool { return events[i].Time.Before(events[j].Time) })
}

// masterExitKinds are the event kinds that mark the exit of a master. They include a reset, because a node that cannot
// kill its master in time self-fences and emits no further event.
var masterExitKinds = []string{"metadata.master-killed", "metadata.master-stopped", resetKind}

// MasterExits returns the times at which a master exited since the marks, for any reason: a machine that is starved of
// processor time loses its lease without an injected fault.
func (c *Cluster) MasterExits(marks map[string]int) []history.Window {
	var deaths []history.Window

	for _, m := range c.Machines {
		from := marks[m.Name]

		for _, event := range append(m.console.Events(from), m.console.resets(from, m.Name)...) {
			if slices.Contains(masterExitKinds, event.Kind) {
				deaths = append(deaths, history.Window{From: event.Time, To: event.Time})
			}
		}
	}

	return deaths
}
