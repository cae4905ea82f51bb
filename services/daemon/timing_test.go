package daemon

import (
	"testing"

	"github.com/siderolabs/go-procfs/procfs"
	"github.com/stretchr/testify/require"

	"antler/api/config"
	"antler/services/timing"
)

func TestTimingFollowsKernelCommandLine(t *testing.T) {
	got, err := timingFor(procfs.NewCmdline("quiet"), config.ReplicationDRBD)
	require.NoError(t, err)
	require.Equal(t, timing.Default(), got)

	got, err = timingFor(procfs.NewCmdline("quiet antler.patience=3"), config.ReplicationDRBD)
	require.NoError(t, err)
	require.Equal(t, 3*timing.Default().GrantWait, got.GrantWait)

	got, err = timingFor(procfs.NewCmdline("quiet"), config.ReplicationRaft)
	require.NoError(t, err)
	require.Equal(t, timing.ProfileFast, got.InitialProfile())

	for _, wrong := range []string{"much", "0", "9"} {
		_, err = timingFor(procfs.NewCmdline("antler.patience="+wrong), config.ReplicationRaft)
		require.ErrorContains(t, err, "antler.patience")
	}
}
