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

// Event is what antlerd prints of an event on the console.
type Event struct {
	Time    time.Time `json:"time"`
	Node    string    `json:"node"`
	Kind    string    `json:"kind"`
	Epoch   uint64    `json:"epoch"`
	Message string    `json:"message"`

	// lag is the host's time of the line less the guest's time of the event.
	lag time.Duration
}

const eventPrefix = "antler-event: "

// ParseEvent finds an event in a line of the console.
func ParseEvent(line string) (Event, bool) {
	_, text, found := strings.Cut(line, eventPrefix)
	if !found {
		return Event{}, false
	}

	var event Event

	err := json.Unmarshal([]byte(text), &event)

	return event, err == nil
}

// Events returns the events on the machine's console from line from on, in the
// host's time: that of the line, since guests' clocks differ.
func (c *Console) Events(from int) []Event {
	var events []Event

	for _, line := range c.Lines(from) {
		event, ok := ParseEvent(line.Text)
		if ok {
			event.Time, event.lag = line.At, line.At.Sub(event.Time)
			events = append(events, event)
		}
	}

	return events
}

// AwaitEvent waits until the machine tells of it, from line from of its console on.
func AwaitEvent(ctx context.Context, m *Machine, from int, kind string) error {
	_, err := m.console.Wait(ctx, from, func(line string) bool {
		event, ok := ParseEvent(line)

		return ok && event.Kind == kind
	})
	if err != nil {
		return fmt.Errorf("wait for %s of %s: %w", kind, m.Name, err)
	}

	return nil
}

// stamped is a line of the kernel's, or of a service on its console: seconds since the
// start.
var stamped = regexp.MustCompile(`\[ *(\d+\.\d+)\] `)

// consoleLag is by how much a busy host may be late in reading a line.
const consoleLag = 10 * time.Second

// resets are the moments at which the machine has started anew, with or without a word:
// the stamps of its kernel begin again. antlerd's own event, node.fence, may not get out
// before it, and a watchdog says nothing.
func (c *Console) resets(from int, node string) []Event {
	var (
		events []Event
		last   time.Duration
		lastAt time.Time
	)

	// What came last before the mark may be all that there was since the last start.
	lines, begin := c.Lines(0), from
	for begin > 0 && (begin == from || !stamped.MatchString(lines[begin].Text)) {
		begin--
	}

	for i, line := range lines[begin:] {
		found := stamped.FindStringSubmatch(line.Text)
		if found == nil {
			continue
		}

		stamp, err := time.ParseDuration(found[1] + "s")
		if err != nil {
			continue
		}

		// Lines change places: the journal's may come seconds after their stamps. Such a one tells of a start long before the last line.
		started := line.At.Add(-stamp)
		if begin+i >= from && stamp+time.Second < last && started.After(lastAt.Add(-consoleLag)) {
			events = append(events, Event{Time: started, Node: node, Kind: resetKind, Message: "the machine starts anew"})
		}

		last, lastAt = stamp, line.At
	}

	return events
}

// Serving is an interval in which a node's master could accept writes.
type Serving struct {
	Node     string
	Epoch    uint64
	From, To time.Time
}

// ServingIntervals finds in the events of one node, in order, when its master
// could accept writes: from its start until it was stopped or killed, or its
// replica lost the primary role, or the machine lost its power, or nobody is there any
// more who could tell (a zero To means that it still serves).
func ServingIntervals(events []Event) []Serving {
	// The kernel may write into one of the first two on the console.
	return intervals(events, []string{"metadata.master-started", "metadata.master-answering"}, "metadata.master-stopped", "metadata.master-killed", "replication.demoted")
}

// gone are the ends of whatever a node has.
var gone = []string{"node.fence", powerCutKind, resetKind, silentKind}

// intervals between the first event of kinds that begin one and any of those that end it.
func intervals(events []Event, begins []string, ends ...string) []Serving {
	var (
		found []Serving
		open  *Serving
	)

	for _, event := range events {
		switch {
		case slices.Contains(begins, event.Kind) && open == nil:
			open = &Serving{Node: event.Node, Epoch: event.Epoch, From: event.Time}
		case open != nil && (slices.Contains(ends, event.Kind) || slices.Contains(gone, event.Kind)):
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

// The lab's own events.
const (
	powerCutKind = "lab.power-cut"
	resetKind    = "lab.reset"
	silentKind   = "lab.antlerd-stopped"
	// unmindedKind: see Unminded.
	unmindedKind = "lab.antlerd-stands-still"
)

// Overlaps returns what is wrong with the intervals of all nodes: two of
// different nodes at the same time, or an epoch served by two.
func Overlaps(intervals []Serving) []string {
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
					a.Node, a.Epoch, clock(a.To), b.Node, b.Epoch, clock(b.From)))
			}
		}
	}

	return problems
}

// only are what one node at a time may have besides a master, with the events that begin and
// end it. An antlerd that was started removes an address that it finds, or says that it has it.
var only = []struct {
	what, begins string
	ends         []string
}{
	{"had the metadata mounted", "metadata.mounted", []string{"metadata.unmounted", unmindedKind}},
	{"had the floating address", "address.added", []string{"address.removed", "node.started"}},
}

// Owners returns where two nodes had what only one may have; events are those of one node
// each, in order.
func Owners(events ...[]Event) []string {
	var problems []string

	for _, thing := range only {
		var all []Serving
		for _, node := range events {
			all = append(all, intervals(node, []string{thing.begins}, thing.ends...)...)
		}

		for _, a := range all {
			for _, b := range all {
				if a.Node != b.Node && a.From.Before(b.From) && (a.To.IsZero() || a.To.After(b.From)) {
					problems = append(problems, fmt.Sprintf("%s %s until %s, %s from %s", a.Node, thing.what, clock(a.To), b.Node, clock(b.From)))
				}
			}
		}
	}

	return problems
}

// LateStops returns the masters that still ran when another node was granted the
// next epoch. The table of times promises that there are none as long as antlerd
// runs; writes are safe all the same, since DRBD freezes them.
func LateStops(events []Event, intervals []Serving) []string {
	grants := map[uint64]Event{}

	for _, event := range events {
		// A node tells again of a grant when it is started.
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
				grant.Epoch, grant.Node, clock(grant.Time), s.Node, clock(s.To)))
		}
	}

	sort.Strings(late)

	return late
}

func clock(t time.Time) string {
	if t.IsZero() {
		return "now"
	}

	return t.Format("15:04:05.000")
}

func sortEvents(events []Event) {
	sort.SliceStable(events, func(i, j int) bool { return events[i].Time.Before(events[j].Time) })
}

// masterDied are the events of a master that ended without a hand-over. A node
// whose master wouldn't die in time resets itself, and tells of nothing more.
var masterDied = []string{"metadata.master-killed", "metadata.master-stopped", resetKind}

// MasterDeaths returns when masters died since the marks, for whatever reason: a
// machine that gets too little time loses its lease without a fault of ours.
func (c *Cluster) MasterDeaths(marks map[string]int) []history.Window {
	var deaths []history.Window

	for _, m := range c.Machines {
		from := marks[m.Name]

		for _, event := range append(m.console.Events(from), m.console.resets(from, m.Name)...) {
			if slices.Contains(masterDied, event.Kind) {
				deaths = append(deaths, history.Window{From: event.Time, To: event.Time})
			}
		}
	}

	return deaths
}
