package faults

import (
	"maps"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/events"
)

func TestPlanIsDeterministic(t *testing.T) {
	a, b, other := NewPlanner(7, Setup{}), NewPlanner(7, Setup{}), NewPlanner(8, Setup{})

	different := false

	for range 50 {
		round := a.Next()
		require.Equal(t, round, b.Next())

		different = different || !slices.EqualFunc(round.Faults, other.Next().Faults, func(x, y Fault) bool { return x.String() == y.String() })
	}

	require.True(t, different)
}

// Every kind occurs on every machine that it applies to, and no fault has an empty list of machines.
func TestPlansCoverEveryFault(t *testing.T) {
	seen, cuts, steps := map[Kind]map[Role]bool{}, map[int]bool{}, map[string]bool{}

	for seed := range uint64(200) {
		p := NewPlanner(seed, Setup{})

		for range 10 {
			round := p.Next()
			require.NotEmpty(t, round.Faults)
			require.Positive(t, round.Hold)
			require.Less(t, round.Hold+round.Gap+round.Pause, time.Minute)

			if round.Exclusive() {
				require.True(t, round.Settle)
			}

			if i := slices.IndexFunc(round.Faults, func(f Fault) bool { return f.At != "" }); i >= 0 {
				steps[round.String()] = true

				continue
			}

			if round.Exclusive() {
				require.Len(t, round.Faults, 1)
			}

			for _, f := range round.Faults {
				require.NotEmpty(t, f.On, f)

				if seen[f.Kind] == nil {
					seen[f.Kind] = map[Role]bool{}
				}

				for _, role := range f.On {
					seen[f.Kind][role] = true
				}

				if f.Kind == PowerCut {
					cuts[len(f.On)] = true
				}
			}
		}
	}

	// The plans cover every single fault of the catalogue, on the same machines.
	for _, e := range singles {
		for _, role := range slices.Concat(e.on...) {
			require.True(t, seen[e.kind][role], "%s of %s", e.kind, role)
		}
	}

	require.Len(t, cuts, 3, "one, two and all three machines")
	require.Len(t, steps, len(Steps()))
}

func TestNextMatchingFiltersRounds(t *testing.T) {
	p := NewPlanner(7, Setup{})

	for range 20 {
		round, err := p.NextMatching(regexp.MustCompile("killed"))
		require.NoError(t, err)
		require.Contains(t, round.String(), "killed")
	}

	_, err := p.NextMatching(regexp.MustCompile("nothing of the kind"))
	require.Error(t, err)
}

// The catalogue has every fault on every machine that it applies to.
func TestCatalogueCoversEveryFault(t *testing.T) {
	alone := map[Kind]map[Role]bool{}

	for _, round := range Singles() {
		require.Len(t, round.Faults, 1)
		require.True(t, round.Settle)

		f := round.Faults[0]
		if alone[f.Kind] == nil {
			alone[f.Kind] = map[Role]bool{}
		}

		for _, role := range f.On {
			alone[f.Kind][role] = true
		}
	}

	for seed := range uint64(100) {
		round := NewPlanner(seed, Setup{}).Next()
		if slices.ContainsFunc(Steps(), func(step Round) bool { return step.String() == round.String() }) {
			continue
		}

		for _, f := range round.Faults {
			for _, role := range f.On {
				require.True(t, alone[f.Kind][role], f)
			}
		}
	}

	names := map[string]bool{}

	for _, round := range Catalogue(Setup{}) {
		name := round.String() + ", for " + round.Hold.String()
		require.False(t, names[name], "duplicate round: %s", name)
		names[name] = true
	}
}

// The events that trigger or confirm faults must be kinds that antlerd emits.
func TestCatalogueUsesKnownEvents(t *testing.T) {
	kinds := slices.Concat(slices.Collect(maps.Values(expectedEvents)), drbdEvents, distinctSteps)

	for _, round := range Catalogue(Setup{}) {
		for _, f := range round.Faults {
			kinds = append(kinds, f.At, f.Before)
		}
	}

	for _, event := range kinds {
		known := slices.ContainsFunc(events.Kinds(), func(k events.Info) bool { return string(k.Kind) == event })
		require.True(t, event == "" || known, event)
	}
}

// FROM= and earlier reports refer to the rounds of QEMU with DRBD by their position.
func TestDRBDRoundsKeepTheirPositions(t *testing.T) {
	first := slices.Concat(Singles(), Steps(), Sequences(), Absences())

	require.Equal(t, first, Catalogue(Setup{})[:len(first)])
}

func TestNativeCatalogue(t *testing.T) {
	rounds := map[string]Round{}

	for _, round := range Catalogue(Setup{Native: true, Raft: true}) {
		require.NotRegexp(t, "standby|witness|clock|verify|resync|memory", round.String())
		require.Less(t, round.Hold, 20*time.Second, round)

		rounds[round.String()] = round
	}

	for name, failovers := range map[string]Failovers{
		"power cut (serving)":                           AnyFailovers,
		"power cut (follower)":                          NoFailover,
		"power cut (follower, other follower)":          AnyFailovers,
		"power cut (serving, follower, other follower)": AnyFailovers,
		"link cut (follower, other follower)":           NoFailover,
		"one-way cut (follower, serving)":               AnyFailovers,
		"link flaps (serving)":                          OneFailover,
	} {
		require.Contains(t, rounds, name)
		require.Equal(t, failovers, rounds[name].Failovers, name)
	}

	require.NotContains(t, rounds, "power cut (other follower)", "it equals the power cut of the first follower")
}

// A native soak draws every kind of the native catalogue, and no other.
func TestNativePlansMatchCatalogue(t *testing.T) {
	setup := Setup{Native: true, Raft: true}
	want, got := map[Kind]bool{}, map[Kind]bool{}

	for _, round := range Catalogue(setup) {
		for _, f := range round.Faults {
			want[f.Kind] = true
		}
	}

	for p, n := NewPlanner(1, setup), 0; n < 5000; n++ {
		for _, f := range p.Next().Faults {
			got[f.Kind] = true
		}
	}

	require.Equal(t, want, got)
}
