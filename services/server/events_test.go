package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/eventlog"
)

func TestGatherSortsByTime(t *testing.T) {
	log := func(node string, offset time.Duration) source {
		c := &clock{time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC).Add(offset)}
		l := eventlog.New(node, c.now)

		for i := range 3 {
			c.at = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC).Add(offset + time.Duration(i)*time.Second)
			l.Emit("node.started", 0, fmt.Sprint(i))
		}

		return l.Watch
	}

	broken := func(context.Context, eventlog.Query, func(eventlog.Event) error) error {
		return errors.New("no such node")
	}

	all := gather(t.Context(), map[string]source{"n1": log("n1", 0), "n2": log("n2", 500*time.Millisecond), "n3": broken}, eventlog.Query{})
	require.Len(t, all, 6)
	require.True(t, slices.IsSortedFunc(all, func(a, b eventlog.Event) int { return a.Time.Compare(b.Time) }))
}

// clock is a wall clock that tests set.
type clock struct{ at time.Time }

func (c *clock) now() time.Time { return c.at }

func testTime() time.Time { return time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC) }
