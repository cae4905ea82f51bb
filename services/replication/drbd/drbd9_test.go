package drbd

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"antler/api/resources"
)

// While the quorum was being asked, the peer reconnected, was recorded as up to date, and was lost again.
func TestAllowAloneRejectsStaleToken(t *testing.T) {
	runner := &stubRunner{output: readStatus(t, "healthy")}
	d := Driver{Runner: runner, Node: "n1", Module: moduleOf(resources.DRBD9)}

	token := d.FenceToken()
	back, err := d.PeerUpToDate(t.Context())
	require.NoError(t, err)
	require.True(t, back)

	require.ErrorIs(t, d.AllowAlone(t.Context(), token), ErrPeerReconnected)
	assert.NotContains(t, runner.commands, "resource-options meta --quorum=off")

	require.NoError(t, d.AllowAlone(t.Context(), d.FenceToken()))
	assert.Contains(t, runner.commands, "resource-options meta --quorum=off")
}

// In the opposite order, DRBD could briefly write alone while the quorum considers the peer up to date.
func TestPeerUpToDateRequiresBothFirst(t *testing.T) {
	for name, want := range map[string]bool{"healthy": true, "peer-lost": false, "resync": false} {
		t.Run(name, func(t *testing.T) {
			runner := &stubRunner{output: readStatus(t, name)}

			got, err := Driver{Runner: runner, Module: moduleOf(resources.DRBD9)}.PeerUpToDate(t.Context())
			require.NoError(t, err)
			assert.Equal(t, want, got)
			assert.Equal(t, []string{"resource-options meta --quorum=2", "status --json meta"}, runner.commands)
		})
	}

	runner := &stubRunner{output: readStatus(t, "healthy"), fail: "resource-options meta --quorum=2"}

	got, err := Driver{Runner: runner, Module: moduleOf(resources.DRBD9)}.PeerUpToDate(t.Context())
	require.Error(t, err)
	assert.False(t, got)
	assert.NotContains(t, runner.commands, "status --json meta")
}
