package history_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/qemu-tests/lab/history"
)

// by returns a client's acknowledged operation. Times are in seconds, and offset so that none becomes negative.
func by(client string, kind history.Kind, start, end int64, hash string) history.Op {
	second := time.Second.Nanoseconds()

	return history.Op{Client: client, Kind: kind, Start: (100 + start) * second, End: (100 + end) * second, Done: true, Hash: hash}
}

// pending returns the operation as one that never returned.
func pending(op history.Op) history.Op {
	op.Done, op.End = false, 0

	return op
}

func TestCheckRegister(t *testing.T) {
	put := func(client string, start, end int64, hash string) history.Op {
		return by(client, history.Put, start, end, hash)
	}
	get := func(client string, start, end int64, hash string) history.Op {
		return by(client, history.Get, start, end, hash)
	}

	for name, test := range map[string]struct {
		ops        []history.Op
		violations int
	}{
		"latest value":                   {ops: []history.Op{get("b", 0, 1, ""), put("a", 10, 11, "1"), get("b", 20, 21, "1"), put("b", 30, 31, "2"), get("a", 40, 41, "2")}},
		"concurrent":                     {ops: []history.Op{put("a", 0, 9, "1"), put("b", 0, 9, "2"), get("c", 0, 9, ""), get("c", 10, 12, "1")}},
		"stale read":                     {ops: []history.Op{put("a", 0, 1, "1"), put("a", 10, 11, "2"), get("b", 20, 21, "1")}, violations: 1},
		"file disappears":                {ops: []history.Op{put("a", 0, 1, "1"), get("b", 20, 21, "")}, violations: 1},
		"never written":                  {ops: []history.Op{put("a", 0, 1, "1"), get("b", 20, 21, "3")}, violations: 1},
		"old value after a new one":      {ops: []history.Op{put("a", 0, 1, "1"), put("a", 5, 19, "2"), get("b", 8, 9, "2"), get("b", 13, 14, "1")}, violations: 1},
		"non-monotonic reads":            {ops: []history.Op{put("a", 0, 1, "1"), put("a", 1, 9, "2"), get("b", 1, 2, "1"), get("b", 2, 3, "2"), get("b", 3, 4, "1")}, violations: 1},
		"pending put takes effect":       {ops: []history.Op{pending(put("a", 0, 0, "1")), get("b", 30, 31, ""), get("b", 40, 41, "1")}},
		"pending put has no effect":      {ops: []history.Op{pending(put("a", 0, 0, "1")), get("b", 30, 31, "")}},
		"pending put is reverted":        {ops: []history.Op{pending(put("a", 0, 0, "1")), get("b", 30, 31, "1"), get("c", 40, 41, "")}, violations: 1},
		"stale read after a pending put": {ops: []history.Op{put("a", 0, 1, "1"), pending(put("a", 10, 0, "2")), get("b", 20, 21, "2"), get("c", 30, 31, "1")}, violations: 1},
		"pending get":                    {ops: []history.Op{put("a", 0, 1, "1"), pending(get("b", 10, 0, ""))}},
	} {
		t.Run(name, func(t *testing.T) {
			violations, decided := history.CheckRegister(test.ops)
			require.Len(t, violations, test.violations)
			require.True(t, decided)
		})
	}
}

func TestCheckVersions(t *testing.T) {
	ask := func(client string, id int, start, end int64, version uint64) history.Op {
		op := by(client, history.Probe, start, end, "")
		op.ID, op.Version = id, version

		return op
	}

	require.Empty(t, history.CheckVersions([]history.Op{ask("a", 1, 0, 1, 5), ask("b", 1, 10, 11, 5), ask("a", 2, 20, 21, 8)}))
	require.Empty(t, history.CheckVersions([]history.Op{ask("a", 1, 0, 9, 8), ask("b", 1, 3, 12, 5)}), "concurrent probes")
	require.Empty(t, history.CheckVersions([]history.Op{ask("a", 1, 0, 1, 8), pending(ask("b", 1, 10, 0, 0))}))
	require.Len(t, history.CheckVersions([]history.Op{ask("a", 1, 0, 1, 8), ask("b", 1, 10, 11, 7)}), 1)
	require.Len(t, history.CheckVersions([]history.Op{ask("a", 1, 0, 1, 8), ask("a", 2, 1, 2, 7)}), 1, "the probes of one client are sequential")

	// A stale answer from a paused master is excused.
	old := history.Window{From: time.Unix(109, 0), To: time.Unix(120, 0)}
	require.Empty(t, history.CheckVersions(history.WithoutStaleReads([]history.Op{ask("a", 1, 0, 1, 8), ask("b", 1, 10, 11, 7)}, old)))
}

func TestCheckLocks(t *testing.T) {
	lock := func(client string, start, end int64, took bool) history.Op {
		op := by(client, history.Lock, start, end, "")
		op.Applied = took

		return op
	}
	unlock := func(client string, start, end int64) history.Op { return by(client, history.Unlock, start, end, "") }
	alive := func(client string, at int64) history.Op { return by(client, history.Create, at, at+1, "") }

	for name, test := range map[string]struct {
		ops        []history.Op
		violations int
	}{
		"sequential":                 {ops: []history.Op{lock("a", 0, 1, true), lock("b", 5, 6, false), unlock("a", 10, 11), lock("b", 10, 11, true), unlock("b", 20, 21)}},
		"overlapping":                {ops: []history.Op{lock("a", 0, 1, true), lock("b", 5, 6, true), unlock("a", 10, 11), unlock("b", 20, 21)}, violations: 1},
		"two within a long interval": {ops: []history.Op{lock("a", 0, 1, true), unlock("a", 90, 91), lock("b", 5, 6, true), unlock("b", 10, 11), lock("c", 20, 21, true), unlock("c", 30, 31)}, violations: 2},
		"holder died":                {ops: []history.Op{lock("a", 0, 1, true), alive("a", 5), lock("b", 10, 11, true), alive("b", 20)}},
		"holder is alive":            {ops: []history.Op{lock("a", 0, 1, true), alive("a", 30), lock("b", 10, 11, true), alive("b", 20)}, violations: 1},
	} {
		t.Run(name, func(t *testing.T) { require.Len(t, history.CheckLocks(test.ops), test.violations) })
	}
}

// A client always reads back what it wrote to its own files.
func TestRead(t *testing.T) {
	ops := []history.Op{done(history.Create, "a", "", "1"), done(history.Append, "a", "", "2"), done(history.Read, "a", "", "2")}
	there := []history.Entry{{Path: "a", Hash: "2"}}

	require.True(t, history.Check(ops, there).OK())
	require.Len(t, history.Check(append(ops, done(history.Read, "a", "", "1")), there).Altered, 1)
	require.True(t, history.Check(append(ops, failed(history.Read, "a", "", "")), there).OK())
}
