package csidriver

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

func TestOrphanedAttachmentIsRemoved(t *testing.T) {
	fx := newFixture(t)
	handle := fx.create(t, "pvc-1", nil)
	require.NoError(t, stage(t, fx.n1, handle, rwo))

	orphans := &OrphanCollector{Node: fx.n1, Volumes: fx.controller, Logger: zap.NewNop()}
	pass := func() {
		t.Helper()
		require.NoError(t, orphans.Collect(t.Context()))
	}
	users := func() []string {
		v, err := fx.store.Get(t.Context(), "pvc-1")
		require.NoError(t, err)

		return v.AttachedNodes()
	}

	for range 3 {
		pass()
	}

	require.Equal(t, []string{"n1"}, users(), "the volume is mounted")

	// The node loses power. An operation in progress may be about to mount the volume.
	fx.mounter.mounts = nil

	done, err := fx.n1.inFlight.begin(handle)
	require.NoError(t, err)

	for range 3 {
		pass()
	}

	done()
	require.Equal(t, []string{"n1"}, users())

	pass()
	require.Equal(t, []string{"n1"}, users(), "one pass without a mount is not enough")

	// A pass that cannot reach the active node changes nothing.
	fx.leaseErr = errors.New("no active node")
	require.Error(t, orphans.Collect(t.Context()))
	fx.leaseErr = nil

	pass()
	require.Empty(t, users())
	require.NoError(t, stage(t, fx.n2, handle, rwo))

	for range 3 {
		pass()
	}

	require.Equal(t, []string{"n2"}, users(), "another node's attachment is kept")
}
