package authority

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/services/authority/fsm"
)

func TestDeadBootSelfFencesImmediately(t *testing.T) {
	a := &Authority{config: Config{Self: "n1", Boot: "b"}, guardedUntil: time.Now().Add(time.Hour)}

	for boot, over := range map[string]bool{"b": true, "a": false} {
		a.state.Guards = map[string]fsm.Guard{"n1": {Boot: boot, TTLMS: 1, Dead: true}}

		until, guarded := a.GuardedUntil()
		require.True(t, guarded)
		require.Equal(t, over, until.IsZero(), boot)
	}
}
