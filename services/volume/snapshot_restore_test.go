package volume

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// noClients is a master without sessions.
type noClients struct{ Master }

func (noClients) Clients(context.Context, string) ([]string, error) { return nil, nil }

func TestRestoreIsAtomicAndHappensOnce(t *testing.T) {
	b := newFixture(t)
	b.opts.Master = noClients{}
	v := b.create(t, "db")

	write := func(name string) { require.NoError(t, os.WriteFile(b.path("db", "data", name), nil, 0o600)) }
	restore := func(backup string) error {
		plan, err := b.PlanRestore(t.Context(), "db", "empty", backup)
		if err == nil {
			_, err = b.RestoreSnapshot(t.Context(), plan)
		}

		return err
	}

	_, err := b.CreateSnapshot(t.Context(), "empty", "db", v.ID, nil)
	require.NoError(t, err)
	write("before")
	require.ErrorIs(t, restore("empty"), ErrExists, "an older snapshot is no backup")

	b.tools.fail = func(tool string) error { return map[string]error{"SetQuota": errors.New("interrupted")}[tool] }

	require.ErrorContains(t, restore("first"), "interrupted")
	require.True(t, b.exists("db", "data", "before"))

	for range maxRestoreAttempts {
		require.ErrorContains(t, restore("hopeless"), "interrupted")
	}

	require.ErrorIs(t, restore("hopeless"), ErrPrecondition)

	b.tools.fail = func(string) error { return nil }

	write("between")
	require.NoError(t, restore("first"))

	done, err := b.PlanRestore(t.Context(), "db", "empty", "first")
	require.NoError(t, err)
	require.True(t, b.exists(".snapshots", done.KeptIn(), "data", "between"))
	require.False(t, b.exists("db", "data", "before"))
	require.True(t, b.exists(".snapshots", "first", "data", "before"))
	require.Equal(t, v.ID, b.create(t, "db").ID, "the volume still matches its spec")

	write("after")
	require.NoError(t, restore("first"))
	require.True(t, b.exists("db", "data", "after"))

	require.NoError(t, restore("second"))
	require.ErrorIs(t, restore("first"), ErrExists)

	_, err = b.Attach(t.Context(), "db", v.ID, "n1", Attachment{})
	require.NoError(t, err)
	require.ErrorIs(t, restore("third"), ErrInUse)
}
