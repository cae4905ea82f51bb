package volume

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowListingsUseSmallerBatches(t *testing.T) {
	const count = 7

	b := newFixture(t)

	for i := range count {
		b.create(t, fmt.Sprint("kept", i))
		b.create(t, fmt.Sprint("deleted", i))

		_, err := b.Delete(t.Context(), fmt.Sprint("deleted", i), time.Hour)
		require.NoError(t, err)
	}

	// Each entry takes 3 s, so a batch ends after two.
	b.opts.Now = func() time.Time {
		b.now = b.now.Add(3 * time.Second)

		return b.now
	}
	b.tools.runs = nil

	volumes, err := b.List(t.Context())
	require.NoError(t, err)
	require.Len(t, volumes, count)
	require.GreaterOrEqual(t, len(b.tools.runs), count/2+1)

	archived, err := b.ListArchived(t.Context())
	require.NoError(t, err)
	require.Len(t, archived, count)

	for i := range count {
		require.Equal(t, fmt.Sprint("kept", i), volumes[i].Name)
		require.Contains(t, archived[i].ID, fmt.Sprint("deleted", count-1-i))
	}
}
