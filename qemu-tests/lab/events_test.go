package lab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseEvent(t *testing.T) {
	event, ok := ParseEvent(`[   13.98] antlerd[189]: antler-event: {"time":"2026-01-02T03:04:05.6Z","node":"n1","kind":"address.added","epoch":3,"message":"x"}`)

	require.True(t, ok)
	require.Equal(t, "n1", event.Node)
	require.Equal(t, uint64(3), event.Epoch)

	for _, line := range []string{"", "antler-event: ", "antler-event: {", "no event"} {
		_, ok = ParseEvent(line)
		require.False(t, ok, line)
	}
}

func TestLateStops(t *testing.T) {
	at := func(seconds int64, node, kind string, epoch uint64) Event {
		return Event{Time: time.Unix(seconds, 0), Node: node, Kind: kind, Epoch: epoch}
	}
	n2 := []Event{at(10, "n2", "authority.granted", 2), at(15, "n2", "metadata.master-started", 2), at(30, "n2", "authority.granted", 2)}

	for name, test := range map[string]struct {
		stopped int64
		late    int
	}{"in time": {9, 0}, "late": {12, 1}, "after the repeated grant event": {31, 1}} {
		t.Run(name, func(t *testing.T) {
			n1 := []Event{at(1, "n1", "authority.granted", 1), at(2, "n1", "metadata.master-started", 1), at(test.stopped, "n1", "metadata.master-killed", 1)}
			intervals := append(ServingIntervals(n1), ServingIntervals(n2)...)

			require.Len(t, LateStops(append(n1, n2...), intervals), test.late)
		})
	}
}

func TestServingIntervalsAndOverlaps(t *testing.T) {
	start := time.Unix(1000, 0)
	at := func(seconds int, node, kind string, epoch uint64) Event {
		return Event{Time: start.Add(time.Duration(seconds) * time.Second), Node: node, Kind: kind, Epoch: epoch}
	}
	n1 := []Event{
		at(1, "n1", "metadata.master-started", 1), at(2, "n1", "metadata.master-killed", 1),
		at(3, "n1", "metadata.master-started", 1), at(10, "n1", powerCutKind, 0),
	}

	for name, test := range map[string]struct {
		n2       []Event
		problems int
	}{
		"sequential":                   {n2: []Event{at(11, "n2", "metadata.master-started", 2)}},
		"concurrent":                   {n2: []Event{at(9, "n2", "metadata.master-started", 2)}, problems: 1},
		"in the same epoch":            {n2: []Event{at(11, "n2", "metadata.master-started", 1)}, problems: 2},
		"between two intervals of n1":  {n2: []Event{at(2, "n2", "metadata.master-started", 2), at(3, "n2", "metadata.master-stopped", 2)}},
		"earlier master was demoted":   {n2: []Event{at(0, "n2", "metadata.master-started", 0), at(1, "n2", "replication.demoted", 0)}},
		"earlier master never stopped": {n2: []Event{at(0, "n2", "metadata.master-started", 0)}, problems: 2},
		"earlier master was paused":    {n2: []Event{at(0, "n2", "metadata.master-started", 0), at(1, "n2", "authority.paused", 0)}},
		"resumed without a master":     {n2: []Event{at(0, "n2", "authority.paused", 0), at(1, "n2", "authority.resumed", 0)}},
		"earlier master was resumed": {
			n2:       []Event{at(0, "n2", "metadata.master-started", 0), at(1, "n2", "authority.paused", 0), at(9, "n2", "authority.resumed", 0)},
			problems: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			intervals := append(ServingIntervals(n1), ServingIntervals(test.n2)...)

			require.Len(t, Overlaps(intervals), test.problems)
		})
	}
}

// Two nodes must not hold the address or the mount at the same time, whether or not a master runs.
func TestOwnerOverlaps(t *testing.T) {
	at := func(seconds int64, node, kind string) Event {
		return Event{Time: time.Unix(seconds, 0), Node: node, Kind: kind}
	}
	n1 := []Event{at(1, "n1", "metadata.mounted"), at(2, "n1", "address.added"), at(10, "n1", "address.removed"), at(12, "n1", "metadata.unmounted")}

	for name, test := range map[string]struct {
		n2       []Event
		problems int
	}{
		"sequential":                   {n2: []Event{at(13, "n2", "metadata.mounted"), at(14, "n2", "address.added")}},
		"two mounts":                   {n2: []Event{at(11, "n2", "metadata.mounted"), at(14, "n2", "address.added")}, problems: 1},
		"two mounts and two addresses": {n2: []Event{at(8, "n2", "metadata.mounted"), at(9, "n2", "address.added")}, problems: 2},
		"earlier owner lost power":     {n2: []Event{at(0, "n2", "metadata.mounted"), at(0, "n2", "address.added"), at(1, "n2", powerCutKind)}},
		"earlier owner never released": {n2: []Event{at(0, "n2", "address.added")}, problems: 1},
	} {
		t.Run(name, func(t *testing.T) { require.Len(t, OwnerOverlaps(n1, test.n2), test.problems) })
	}
}

// A machine that self-fences, or is reset by its watchdog, has no time to emit an event.
func TestResetEndsServingInterval(t *testing.T) {
	c := newConsole()
	c.add("[  161.5] antlerd[184]: antler-event: {\"node\":\"n1\",\"kind\":\"metadata.master-started\",\"epoch\":7}\n" +
		"[  192.549571] one\n[  192.549570] the other\nlab-begin-9\nx y # [    0.5] Booting Linux\n[    0.6] more\n")

	events := append(c.Events(0), c.resets(0, "n1")...)
	require.Len(t, events, 2)

	intervals := ServingIntervals(events)
	require.Len(t, intervals, 1)
	require.Equal(t, events[1].Time, intervals[0].To)
}

// A false reset would excuse client errors and hide a second master.
func TestDelayedLineIsNotReset(t *testing.T) {
	line := func(seconds int64, text string) ConsoleLine {
		return ConsoleLine{At: time.Unix(seconds, 0), Text: text}
	}

	c := newConsole()
	c.lines = []ConsoleLine{line(1270, "[  270.070951] drbd meta: error receiving Data"), line(1270, "[  269.051447] antlerd[188]: lost the peer")}
	require.Empty(t, c.resets(0, "n2"))

	// A kernel booted with "quiet" prints nothing at the start of its boot.
	c.lines = append(c.lines, line(1335, "[   60.0] antlerd[144]: the first word"))

	resets := c.resets(0, "n2")
	require.Len(t, resets, 1)
	require.Equal(t, time.Unix(1275, 0), resets[0].Time)
}
