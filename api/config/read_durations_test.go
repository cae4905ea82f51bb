package config_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"antler/api/config"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour

	for text, want := range map[string]time.Duration{
		"0": 0, "0s": 0, "90s": 90 * time.Second, "1h30m": 90 * time.Minute, "1h 30min": 90 * time.Minute, "1.5h": 90 * time.Minute,
		"7d": 7 * day, "7 Days": 7 * day, "2w": 14 * day, "1y": 365 * day, "500ms": time.Second / 2, ".5s": time.Second / 2, "010m": 10 * time.Minute,
		"+7d": 7 * day, "daily": day, "1d 500ms": day + time.Second/2, "-1h": -time.Hour,
	} {
		got, err := config.ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}

	for _, text := range []string{"", "30", "1M", "1 month", "-1d", "+", "1.500d", "1,5h", "1h30", "h", "1:30", "300y", "1e3s"} {
		_, err := config.ParseDuration(text)
		require.Error(t, err, text)
	}
}
