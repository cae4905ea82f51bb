package eventlog

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReplaySortsByTimeAndSkipsFailedSources(t *testing.T) {
	source := func(node string, offset time.Duration) Source {
		c := &clock{}
		log := New(node, c.now)

		for i := range 3 {
			c.at = testTime().Add(offset + time.Duration(i)*time.Second)
			log.Emit("node.started", 0, strconv.Itoa(i))
		}

		return log.Watch
	}

	failing := func(context.Context, Query, func(Event) error) error { return errors.New("no such node") }

	all := replay(t.Context(), map[string]Source{"n1": source("n1", 0), "n2": source("n2", 500*time.Millisecond), "n3": failing}, Query{})
	require.Len(t, all, 6)
	require.True(t, slices.IsSortedFunc(all, func(a, b Event) int { return a.Time.Compare(b.Time) }))
}
