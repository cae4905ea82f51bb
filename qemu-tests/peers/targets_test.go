package peers

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAtMost(t *testing.T) {
	for name, test := range map[string]struct {
		figure, base time.Duration
		passed       bool
	}{
		"at the limit":    {time.Second, 4 * time.Second, true},
		"above the limit": {1001 * time.Millisecond, 4 * time.Second, false},
		"no figure":       {0, 4 * time.Second, false},
		"no base":         {time.Second, 0, false},
	} {
		v := NewVerdict("", "")
		v.AtMost("ratio", test.figure, test.base, 0.25)
		require.Equal(t, test.passed, v.Case().Passed, name)

		_, err := json.Marshal(v.Case())
		require.NoError(t, err, name)
	}
}

func TestSafe(t *testing.T) {
	passed := func(s Series) bool {
		v := NewVerdict("", "")
		v.Safe("antler", s)

		return v.Case().Passed
	}

	require.True(t, passed(Series{Acknowledged: 1}))

	for _, s := range []Series{{}, {Acknowledged: 1, Lost: 1}, {Acknowledged: 1, Errors: 1}, {Acknowledged: 1, Outages: 1}, {Acknowledged: 1, Rebuilds: 1}} {
		require.False(t, passed(s), "%+v", s)
	}
}
