package lab

import (
	"encoding/json"
	"fmt"
	"io"
	"sort"
	"text/tabwriter"
	"time"
)

// TimelineEntry is one line of a timeline.
type TimelineEntry struct {
	// After is the time since the fault.
	After time.Duration
	Node  string
	What  string
}

// MarshalJSON encodes After in milliseconds.
func (m TimelineEntry) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		AfterMS int64  `json:"after_ms"`
		Node    string `json:"node,omitempty"`
		What    string `json:"what"`
	}{m.After.Milliseconds(), m.Node, m.What})
}

// Timeline returns the events in order, with their times relative to zero.
func Timeline(zero time.Time, events []Event) []TimelineEntry {
	entries := make([]TimelineEntry, 0, len(events))

	for _, event := range events {
		what := event.Kind
		if event.Message != "" {
			what += ": " + event.Message
		}

		entries = append(entries, TimelineEntry{After: event.Time.Sub(zero), Node: event.Node, What: what})
	}

	sort.SliceStable(entries, func(i, j int) bool { return entries[i].After < entries[j].After })

	return entries
}

// PrintTimeline prints a timeline as a table.
func PrintTimeline(w io.Writer, entries []TimelineEntry) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)

	for _, m := range entries {
		fmt.Fprintf(table, "%+.3f s\t%s\t  %s\n", m.After.Seconds(), m.Node, m.What)
	}

	table.Flush()
}
