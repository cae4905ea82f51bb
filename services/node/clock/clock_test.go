package clock_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"antler/api/events"
	"antler/services/node/clock"
)

func TestAdvanceTo(t *testing.T) {
	now := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	month := 30 * 24 * time.Hour

	for name, tc := range map[string]struct {
		at          time.Time
		disciplined bool
		setErr      error
		want        time.Time
		// wantLog is the reason that is logged if the clock is not stepped.
		wantLog string
	}{
		"behind":            {at: now.Add(month), want: now.Add(month)},
		"within tolerance":  {at: now.Add(clock.Tolerance), want: now},
		"ahead":             {at: now.Add(-month), want: now},
		"disciplined":       {at: now.Add(month), disciplined: true, want: now, wantLog: "the other time is wrong"},
		"beyond the limit":  {at: now.Add(12 * month), want: now, wantLog: "a month after 2026-08-28"},
		"permission denied": {at: now.Add(month), setErr: errors.New("EPERM"), want: now, wantLog: "EPERM"},
	} {
		t.Run(name, func(t *testing.T) {
			current := now
			emitted := 0
			core, log := observer.New(zap.InfoLevel)
			c := &clock.Clock{
				Now:         func() time.Time { return current },
				Disciplined: func() (bool, error) { return tc.disciplined, nil },
				Set: func(at time.Time) error {
					if tc.setErr == nil {
						current = at
					}

					return tc.setErr
				},
				Limit: now.Add(6 * month), Emit: func(events.Kind, string) { emitted++ }, Logger: zap.New(core),
			}

			for range 2 {
				c.AdvanceTo("the clock of n2", tc.at)
			}

			require.Equal(t, tc.want, current)
			require.Equal(t, !tc.want.Equal(now), emitted == 1)

			if tc.wantLog == "" {
				require.Empty(t, log.All())

				return
			}

			require.Len(t, log.All(), 1, "the warning must be logged once")
			require.Contains(t, log.All()[0].ContextMap()["reason"], tc.wantLog)
		})
	}
}

// A backward step is undone unless NTP made it.
func TestUndoBackwardStep(t *testing.T) {
	start := time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)

	for name, disciplined := range map[string]bool{"manual": false, "by NTP": true} {
		t.Run(name, func(t *testing.T) {
			var (
				elapsed, offset time.Duration
				sets            []time.Time
			)

			c := &clock.Clock{
				Now:         func() time.Time { return start.Add(elapsed + offset) },
				Elapsed:     func() time.Duration { return elapsed },
				Disciplined: func() (bool, error) { return disciplined, nil },
				Set: func(at time.Time) error {
					sets, offset = append(sets, at), at.Sub(start)-elapsed

					return nil
				},
				Limit: start.Add(time.Hour), Emit: func(events.Kind, string) {}, Logger: zap.NewNop(),
			}

			c.UndoBackwardStep()

			elapsed, offset = time.Minute, -30*time.Minute

			c.UndoBackwardStep()

			want := []time.Time{start.Add(time.Minute)}
			if disciplined {
				want = nil
			}

			require.Equal(t, want, sets)

			// In both cases, the current time is the new reference.
			elapsed += time.Second

			c.UndoBackwardStep()
			require.Equal(t, want, sets)

			offset += 10 * time.Minute

			c.UndoBackwardStep()
			require.Equal(t, want, sets, "a forward step must be accepted")
		})
	}
}
