package daemon

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"antler/api/config"
	"antler/api/config/gen"
	"antler/api/events"
	"antler/services/node/clock"
)

func TestNodeStartsWithUnsetClock(t *testing.T) {
	// The release's certificates start at this date, so it can never move.
	released := time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)
	require.Equal(t, released, config.CertificatesValidFrom())

	issued := released.AddDate(1, 0, 0)
	file, err := gen.ParseClusterFile([]byte("name: home\nfloating: [10.5.0.250/24]\n" +
		"nodes: [{name: n1, address: 10.5.0.1, replica: {device: /dev/vdb}, chunks: [{device: /dev/vdc}]}]\n"))
	require.NoError(t, err)
	secrets, err := gen.NewSecrets("home", issued)
	require.NoError(t, err)
	files, err := gen.Generate(file, secrets, issued)
	require.NoError(t, err)

	for _, boot := range []time.Time{time.Unix(20, 0), released.Add(-time.Millisecond), issued} {
		now := boot
		unset := files.Nodes[0].Validate(now) != nil
		require.NoError(t, files.Nodes[0].Validate(config.PlausibleTime(now)), "the extension service must start antlerd")

		advanceUnsetClock(&clock.Clock{
			Now: func() time.Time { return now }, Disciplined: func() (bool, error) { return false, nil },
			Set: func(at time.Time) error {
				now = at

				return nil
			},
			Limit: config.PlausibleTime(time.Time{}), Emit: func(events.Kind, string) {}, Logger: zaptest.NewLogger(t),
		})

		require.NoError(t, files.Nodes[0].Validate(now))
		require.Equal(t, unset, !now.Equal(boot), "only an unset clock is stepped")
	}
}
